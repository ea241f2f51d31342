keyspace: desk
column: organization_id
tables:
  - { name: desk_organization, column: id }
  - desk_invitation
  - desk_membership
  - desk_ticket
  - { name: desk_comment, via: ticket_id }
global:
  - auth_group
  - auth_group_permissions
  - auth_permission
  - auth_user
  - auth_user_groups
  - auth_user_user_permissions
  - desk_auditentry
  - django_admin_log
  - django_content_type
  - django_session
local:
  - desk_mail
shared:
  - django_migrations
