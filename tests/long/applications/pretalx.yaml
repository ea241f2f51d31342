# As `meridian postgres inspect --tenant event_organiser` writes it, with the directory that the dry run of a restriction advises.
# The advised directories of proposals, schedules and mails are left out, because they are content.
keyspace: pretalx
column: organiser_id
tables:
  - { name: common_activitylog, via: event_id }
  - event_event
  - { name: event_event_settingsstore, via: object_id }
  - { name: event_eventextralink, via: event_id }
  - { name: mail_mailtemplate, via: event_id }
  - { name: mail_queuedmail, via: [template_id, event_id] }
  - { name: mail_queuedmail_submissions, via: submission_id }
  - { name: mail_queuedmail_to_users, via: queuedmail_id }
  - { name: person_speakerinformation, via: event_id }
  - { name: person_speakerinformation_limit_tracks, via: speakerinformation_id }
  - { name: person_speakerinformation_limit_types, via: speakerinformation_id }
  - { name: person_speakerprofile, via: event_id }
  - { name: person_userapitoken_events, via: event_id }
  - { name: person_usereventpreferences, via: event_id }
  - { name: schedule_availability, via: event_id }
  - { name: schedule_room, via: event_id }
  - { name: schedule_schedule, via: event_id }
  - { name: schedule_talkslot, via: schedule_id }
  - { name: submission_answer, via: question_id }
  - { name: submission_answer_options, via: answer_id }
  - { name: submission_answeroption, via: question_id }
  - { name: submission_cfp, via: event_id }
  - { name: submission_feedback, via: talk_id }
  - { name: submission_question, via: event_id }
  - { name: submission_question_submission_types, via: question_id }
  - { name: submission_question_tracks, via: question_id }
  - { name: submission_resource, via: submission_id }
  - { name: submission_review, via: submission_id }
  - { name: submission_review_scores, via: review_id }
  - { name: submission_reviewphase, via: event_id }
  - { name: submission_reviewscore, via: category_id }
  - { name: submission_reviewscorecategory, via: event_id }
  - { name: submission_reviewscorecategory_limit_tracks, via: reviewscorecategory_id }
  - { name: submission_submission, via: event_id }
  - { name: submission_submission_assigned_reviewers, via: submission_id }
  - { name: submission_submission_tags, via: submission_id }
  - { name: submission_submissioncomment, via: submission_id }
  - { name: submission_submissionfavourite, via: submission_id }
  - { name: submission_submissiontype, via: event_id }
  - { name: submission_submitteraccesscode, via: event_id }
  - { name: submission_tag, via: event_id }
  - { name: submission_track, via: event_id }
directory:
  - { name: event_organiser, column: id }
  - event_team
  - { name: event_team_limit_events, via: team_id }
  - { name: event_team_limit_tracks, via: team_id }
  - { name: event_team_members, via: team_id }
  - { name: event_teaminvite, via: team_id }
  - { name: submission_question_limit_teams, via: team_id }
  - { name: submission_speakerrole, via: submission_id }
global:
  - person_user
  - auth_permission
  - django_content_type
  - auth_group
  - auth_group_permissions
  - authtoken_token
  - common_cachedfile
  - common_globalsettings_settingsstore
  - django_session
  - person_user_groups
  - person_user_user_permissions
  - person_userapitoken
shared:
  - django_migrations
