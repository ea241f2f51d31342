# As meridian postgres inspect writes it, with the tenant users.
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
global: [icons, users, web_sessions]
local: [acme_cache]
shared: [schema_version]
