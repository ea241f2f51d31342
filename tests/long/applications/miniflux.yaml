# As `meridian postgres inspect --tenant users` writes it.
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
  - { name: users, column: id }
  - webauthn_credentials
global:
  - web_sessions
  - icons
local:
  - acme_cache
shared:
  - schema_version
