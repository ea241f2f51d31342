# As `meridian postgres inspect --tenant users` writes it, but with the users in the directory, because a login finds them by name.
keyspace: miniflux
column: user_id
tables:
  - api_keys
  - categories
  - enclosures
  - entries
  - { name: entry_tombstones, via: feed_id }
  - { name: feed_icons, via: feed_id }
  - feeds
  - integrations
  - webauthn_credentials
directory:
  - { name: users, column: id }
global:
  - web_sessions
  - icons
local:
  - acme_cache
shared:
  - schema_version
