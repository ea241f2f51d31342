import { xorSql } from '../../db/password-logs.ts'
import { PLAN_ONCE } from './protocol.ts'

// Encrypts and signs a request: the changes to global rows (such as users) that one database, the origin, sends to the database
// that owns them, the home, in a two-phase commit. A request passes through a session of the application, but
// has whole rows, and the home applies it with the privileges of Meridian's own role. So the application must neither read nor
// forge it. Both steps use HMAC-SHA-256 (RFC 2104), which needs no extension, each with a key of its own that is derived from
// `meridian.mixed_secret`.
//
// A role that runs `pg_dump` can read that secret, and could sign a request of its own. So the id of a request is a digest of
// its text. The home commits a request only if the origin has committed a row of `meridian.mixed_decision` with that id, and
// only the transaction that has made this very text inserts one.

/** The length of each key in `meridian.mixed_secret`, which has the present key first, and then the earlier ones. */
export const KEY_BYTES = 32
const DIGEST_BYTES = 32
const BLOCK_BYTES = 64

/** SQL for the id of the request with this text. The text includes a random value, so the id reveals nothing. */
export const requestIdSql = (body: string): string => `encode(substr(sha256(${body}), 1, 16), 'hex')::uuid`

/** SQL for the comparison of two signatures. They are hashed again, so that its duration shows nothing about the right one. */
export const isSameSignature = (a: string, b: string): string => `sha256(${a}) = sha256(${b})`

/**
 * The origin calls `seal_request` in the committing transaction, and `open_request` when the proxy hands the request back on
 * another connection. That tries the earlier keys too, because the key may have been replaced in between. The script is
 * idempotent.
 */
export const SIGNING_SQL = `
create or replace function meridian.xor(a bytea, b bytea) returns bytea language plpgsql immutable as $$
begin
  return ${xorSql(`encode(a, 'hex')`, `encode(b, 'hex')`)};
end $$;

-- The two padded keys of HMAC.
create or replace function meridian.hmac_pads(key bytea, out inner_pad bytea, out outer_pad bytea) language plpgsql immutable as $$
begin
  if length(key) > ${BLOCK_BYTES} then key := sha256(key); end if;
  key := key || decode(repeat('00', ${BLOCK_BYTES} - length(key)), 'hex');
  inner_pad := meridian.xor(key, decode(repeat('36', ${BLOCK_BYTES}), 'hex'));
  outer_pad := meridian.xor(key, decode(repeat('5c', ${BLOCK_BYTES}), 'hex'));
end $$;

create or replace function meridian.hmac(key bytea, message bytea) returns bytea language plpgsql immutable as $$
declare
  pads record := meridian.hmac_pads(key);
begin
  return sha256(pads.outer_pad || sha256(pads.inner_pad || message));
end $$;

create or replace function meridian.request_signature(key bytea, id uuid, encrypted bytea) returns bytea language plpgsql stable as $$
begin
  return meridian.hmac(meridian.hmac(key, 'signature'), uuid_send(id) || encrypted);
end $$;

-- Encrypts or decrypts in counter mode: by XOR with the HMAC of the id and the number of each block.
create or replace function meridian.request_cipher(key bytea, id uuid, body bytea) returns bytea language plpgsql stable ${PLAN_ONCE} as $$
declare
  pads record := meridian.hmac_pads(meridian.hmac(key, 'cipher'));
  prefix bytea := pads.inner_pad || uuid_send(id);
  stream bytea := (select string_agg(sha256(pads.outer_pad || sha256(prefix || int4send(n))), '' order by n)
    from generate_series(0, length(body) / ${DIGEST_BYTES}) n);
begin
  return meridian.xor(body, substr(stream, 1, length(body)));
end $$;

-- Returns the signature, followed by the encrypted text.
create or replace function meridian.seal_request(id uuid, body bytea) returns bytea language plpgsql stable as $$
declare
  key bytea := (select substr(secret, 1, ${KEY_BYTES}) from meridian.mixed_secret);
begin
  body := meridian.request_cipher(key, id, body);
  return meridian.request_signature(key, id, body) || body;
end $$;

-- Returns the text of a request that seal_request has made with one of the keys. Otherwise it returns NULL.
create or replace function meridian.open_request(id uuid, signature bytea, encrypted bytea) returns bytea language plpgsql stable as $$
declare
  keys bytea := (select secret from meridian.mixed_secret);
  key bytea;
  body bytea;
begin
  for place in 1..coalesce(length(keys), 0) by ${KEY_BYTES} loop
    key := substr(keys, place, ${KEY_BYTES});
    continue when (${isSameSignature('signature', 'meridian.request_signature(key, id, encrypted)')}) is not true;
    body := meridian.request_cipher(key, id, encrypted);
    return case when id = ${requestIdSql('body')} then body end;
  end loop;
  return null;
end $$;
`
