require 'active_record'
require_relative 'tenant'

class User < ActiveRecord::Base; end
class Ticket < ActiveRecord::Base; end

def ask(question)
  puts question
  $stdin.gets.chomp
end

$stdout.sync = true
ActiveRecord::Base.establish_connection
until (name = ask('name?')).empty?
  User.create!(name: name)
  [11, 21].each do |tenant|
    with_tenant(tenant) do
      user = User.find_by!(name: name)
      ask('write?')
      Ticket.create!(tenant: tenant, user_id: user.id)
      ask('commit?')
    end
  end
end
