import { AGENT_PID, BASE_LOCKS } from '../fence/locks.ts'

// Lets a running transaction ask the agent of its database a question, and get the answer before it commits.
//
// Example: a transaction has deleted a user, and the agent must ask the other regions whether their rows refer to that user.
// The agent cannot see the transaction's rows, NOTIFY is delivered only at the commit, and the session may have no proxy.
// But every session sees the value of a sequence at once, at any isolation level. So a few unlogged sequences hold one
// packet at a time. Only the agent's role may write them.
//
// A ticket is the number of one question. The transaction that asks holds the advisory lock of its ticket until it ends.

/** The number of sequences for the data of a packet. Each holds 8 bytes. */
const WORDS = 32
const PACKET_BYTES = 8 * WORDS
/** Both keys of the advisory lock that protects the packet while it is written or read. */
const PACKET_LOCK = `${BASE_LOCKS + 44}, 0`
const POLL_SECONDS = 0.001
/** How long the sender of a packet waits for its receiver. */
const DELIVERY_MS_MAX = 5_000
/** How long a transaction waits for its answer. */
const ANSWER_MS_MAX = 30_000
/** How often it looks meanwhile whether the agent has been replaced. */
const LOOK_EVERY_MS = 250

/** Both keys of the advisory lock of a ticket. */
export const ticketLock = (ticket: string): string => `${BASE_LOCKS + 45}, ${ticket}`

/** The header of a packet has its ticket above bit 16, then these two flags, and its length. It is 0 without a packet. */
const FLAGS = { isAnswer: 1 << 15, isLast: 1 << 14 }
const HEADER = `coalesce(pg_sequence_last_value('meridian.packet_header'), 0)`

/** SQL for whether a packet waits for the agent. */
export const HAS_QUESTION = `${HEADER} <> 0 and ${HEADER} & ${FLAGS.isAnswer} = 0`

/** The receiver is late, or is a transaction that has given up its question, as after a statement timeout. */
const IS_UNDELIVERABLE = `meridian.now_ms() > end_ms or is_answer and pg_try_advisory_xact_lock_shared(${ticketLock('ticket')})`

/** `uninstall` finds the objects that it may drop by their names in the script, so each sequence has a statement of its own. */
const createWordSql = (n: number): string =>
  `create unlogged sequence if not exists meridian.packet_${n} minvalue ${-(2n ** 63n)};`

/** The script is idempotent. */
export const MAILBOX_SQL = `
create unlogged sequence if not exists meridian.packet_header minvalue 0;
${Array.from({ length: WORDS }, (_, at) => createWordSql(at + 1)).join('\n')}

-- Stores a packet, unless the mailbox has one whose transaction is still running. Returns whether it has stored it.
create or replace function meridian.put_packet(ticket integer, flags integer, data bytea) returns boolean language plpgsql as $$
declare
  header bigint;
  is_free boolean;
begin
  perform pg_advisory_xact_lock(${PACKET_LOCK});
  header := ${HEADER};
  is_free := header = 0 or header >> 16 <> ticket and pg_try_advisory_xact_lock_shared(${ticketLock('(header >> 16)::integer')});
  if is_free then
    perform setval('meridian.packet_header', 0);
    perform setval(('meridian.packet_' || n)::regclass, ('x' || encode(substr(data, 8 * n - 7, 8), 'hex'))::bit(64)::bigint)
      from generate_series(1, (length(data) + 7) / 8) n;
    perform setval('meridian.packet_header', ticket::bigint << 16 | flags | length(data));
  end if;
  -- The rollback of this block releases the locks, and keeps the values of the sequences.
  raise sqlstate 'MD010';
exception when sqlstate 'MD010' then
  return is_free;
end $$;

-- Sends a question or an answer. Returns false if its receiver does not take it in time.
create or replace function meridian.send_packets(ticket integer, is_answer boolean, message text) returns boolean language plpgsql as $$
declare
  data bytea := convert_to(message, 'UTF8');
  direction integer := is_answer::integer * ${FLAGS.isAnswer};
  end_ms bigint;
begin
  for place in 1..length(data) by ${PACKET_BYTES} loop
    end_ms := meridian.now_ms() + ${DELIVERY_MS_MAX};
    while not meridian.put_packet(ticket, direction | (place + ${PACKET_BYTES} > length(data))::integer * ${FLAGS.isLast},
        substr(data, place, ${PACKET_BYTES})) loop
      if ${IS_UNDELIVERABLE} then return false; end if;
      perform pg_sleep(${POLL_SECONDS});
    end loop;
  end loop;
  while ${HEADER} >> 15 = (ticket::bigint << 16 | direction) >> 15 loop
    if ${IS_UNDELIVERABLE} then return false; end if;
    perform pg_sleep(${POLL_SECONDS});
  end loop;
  return true;
end $$;

-- Takes the next packet of the answer for this ticket, or of any question if the ticket is NULL. Returns NULLs if none comes.
create or replace function meridian.take_packet(wanted integer, wait_ms bigint, out ticket integer, out is_last boolean, out data bytea)
  language plpgsql as $$
declare
  end_ms bigint := meridian.now_ms() + wait_ms;
  header bigint;
begin
  loop
    header := ${HEADER};
    if header <> 0 and (case when header & ${FLAGS.isAnswer} <> 0 then header >> 16 end) is not distinct from wanted then
      begin
        perform pg_advisory_xact_lock(${PACKET_LOCK});
        if header = ${HEADER} then
          select header >> 16, header & ${FLAGS.isLast} <> 0,
              substr(string_agg(int8send(pg_sequence_last_value(('meridian.packet_' || n)::regclass)), '' order by n), 1, (header & ${FLAGS.isLast - 1})::integer)
            into ticket, is_last, data from generate_series(1, ${WORDS}) n;
          perform setval('meridian.packet_header', 0);
        end if;
        raise sqlstate 'MD010';
      exception when sqlstate 'MD010' then null;
      end;
    end if;
    exit when ticket is not null or meridian.now_ms() >= end_ms;
    perform pg_sleep(${POLL_SECONDS});
  end loop;
end $$;

-- Returns the agent's answer, or NULL if none comes in time. The transaction keeps the lock of the ticket that was answered.
-- An agent that stops forgets the questions that it has taken, so its successor is asked again, under a new ticket.
create or replace function meridian.ask_agent(question text, out ticket integer, out answer jsonb) language plpgsql as $$
declare
  end_ms bigint := meridian.now_ms() + ${ANSWER_MS_MAX};
  agent integer;
  packet record;
  received bytea;
begin
  while meridian.now_ms() < end_ms loop
    begin
      ticket := nextval('meridian.check_tickets');
      perform pg_advisory_xact_lock(${ticketLock('ticket')});
      agent := ${AGENT_PID};
      received := '';
      -- A successor that has got only the last packets would misread them.
      if meridian.send_packets(ticket, false, question) and agent is not distinct from ${AGENT_PID} then
        loop
          select * into packet from meridian.take_packet(ticket, ${LOOK_EVERY_MS});
          received := received || coalesce(packet.data, '');
          if packet.is_last then
            answer := convert_from(received, 'UTF8');
            return;
          end if;
          exit when packet.data is null and (meridian.now_ms() >= end_ms or agent is distinct from ${AGENT_PID});
        end loop;
      end if;
      -- The rollback releases the ticket, which tells the agent that nobody waits for this answer.
      raise sqlstate 'MD010';
    exception when sqlstate 'MD010' then null;
    end;
  end loop;
end $$;
`
