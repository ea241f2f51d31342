# As meridian postgres inspect writes it, with the tenant projects, once the foreign keys that it proposes exist.
keyspace: redmine
column: project_id
tables:
  - boards
  - custom_fields_projects
  - documents
  - issue_categories
  - issues
  - news
  - projects_trackers
  - queries
  - repositories
  - time_entries
  - wikis
  - { name: changes, via: changeset_id }
  - { name: changeset_parents, via: changeset_id }
  - { name: changesets, via: repository_id }
  - { name: changesets_issues, via: issue_id }
  - { name: messages, via: board_id }
  - { name: queries_roles, via: query_id }
  - { name: wiki_content_versions, via: page_id }
  - { name: wiki_contents, via: page_id }
  - { name: wiki_pages, via: wiki_id }
  - { name: wiki_redirects, via: wiki_id }
# As the advice names them, without the tables of content: issues and time_entries.
directory:
  - enabled_modules
  - enumerations
  - members
  - { name: projects, column: id }
  - versions
  - { name: issue_relations, via: issue_from_id }
  - { name: member_roles, via: member_id }
global:
  - attachments
  - comments
  - custom_values
  - journals
  - watchers
  - auth_sources
  - custom_field_enumerations
  - custom_fields
  - custom_fields_roles
  - custom_fields_trackers
  - email_addresses
  - groups_users
  - import_items
  - imports
  - issue_statuses
  - journal_details
  - roles
  - roles_managed_roles
  - settings
  - tokens
  - trackers
  - user_preferences
  - users
  - workflows
shared:
  - ar_internal_metadata
  - schema_migrations
