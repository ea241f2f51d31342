import { namesIn } from '../stored/privileges.ts'

// The objects of the schema `meridian` that only the agent and SECURITY DEFINER functions use. `stored/privileges.ts` lists the
// others. A test fails for an object that is in neither list.

export const PRIVATE_FUNCTIONS = namesIn(`
  after_hole announce application_path apply_changes apply_news ask_for_parent assert_filters assert_guarded at_burial at_change
  at_commit_turn at_freeze at_handover at_ids at_late_check at_mixed at_signal await_deleter await_news await_tables await_vote
  ask_agent awaited awaits_cascade
  begin_holds bound
  assign_claim can_claim cascade catalog_digest change_claim change_of check_at_owners check_claim_doubts child_branch claim_hash
  claim_branches claim_key claim_values compile_claims create_claim_trigger
  claims_for close_tenants commit_mixed compile_child compile_children continues copies_in coverage
  decision_for doubt durable
  echoes end_blocker end_hold end_stream exempt_names
  first_gap follow follow_exemptions follow_value
  give_up_tenant global_parents global_right guard_ddl guard_period
  has_mark_after has_vote hmac hmac_pads
  id_sequences image_query image_sql index_keys index_shape insert_claim is_sound is_source is_upsert
  keep_barrier key_condition keys_to_tenants
  lacking_readers leave_update_of list_sources log_changed_keys look_for_changes
  mark_cascade may_be_refused may_change_claim merge_claim
  name_mixed names_of net_changes next_mark next_of next_version note_closed note_copy_writer note_due_references note_duplicate_handling note_restart note_unclaimed
  only_agent open_request outdated_claim_copies outdated_copies
  parent_link parent_lookups prepare_mixed present_graves publish pulse put_copies put_copy put_packet
  raise_conflict record_claim replace_claim schedule_claims referable_keys references_to referrers refresh_claimed refuse_claimed refuse_duplicate removed_keys request_cipher request_signature required_parents retry_duplicate
  schedule_check seal_request send_mark send_packets settle_claim signal_change spanning_indexes stamp_of stored_value sweep
  swept
  table_states take_packet take_pending_claims tell_ids tenant_of_absent_parent tenant_of_parent timeline try_cascade
  unseen update_coverage
  with_successors write_as_application write_claim write_claim_briefly write_claim_copies
  xor`)

export const PRIVATE_RELATIONS = namesIn(`
  agent applied_mixed awaited_lsn
  boot burial
  changed_keys check_tickets checked_delete
  claim claim_doubt claim_key_place claim_settings claimed_index commit_turn copy copy_leased_until copy_outdated_at copy_writer
  course
  drawn due_reference
  echo erased_tenant
  filled_table filter
  has_synchronous hidden
  known_index
  late_check local_table lost lost_dropped lost_dropped_n_seq lost_n_seq
  mark materialized_view migration mixed_count mixed_decision mixed_forgotten mixed_receipt mixed_request
  mixed_secret mixed_since mixed_trip_ms mixed_votes
  openings
  packet packet_header parameters pending_claim proof proxy_session purges
  read_checks reader reader_list recalls restore restore_point right_until role_record role_secret
  schema schema_step schema_version seen seen_before seen_catalog seen_n_seq signal stamp stream stuck_cascade
  successor
  taken tenant_change_count tentative_image tombstone
  unchecked unclaimed_write unconfirmed_lsn uncrashed unrecorded uuid_key_rule
  versions
  willing_until worker_restart`)
