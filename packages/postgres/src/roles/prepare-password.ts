import saslprep from '@mongodb-js/saslprep'

/**
 * Characters that SASLprep prohibits, mostly because Unicode 3.2 lacks them, and that normalization turns into allowed ones.
 * The library looks for prohibited characters after the normalization, as RFC 4013 says, and PostgreSQL before it.
 */
const PROHIBITED_BEFORE_NORMALIZATION = new RegExp(
  String.raw`\u0340|\u0341|[\u03f9\u10fc\u1d2c-\u1dbf\u2090-\u209c\u213b\u213c\u2150-\u2152\u2189\u2c7c\u2c7d\u321d\u321e` +
    String.raw`\u3244-\u3250\u327c-\u327e\u32cc-\u32cf\u32ff\u3377-\u337a\u33de\u33df\u33ff\ua69c-\uab69\ufa2e\ufa2f\ufa6b-\ufad9` +
    String.raw`\ufe10-\ufe19\ufe47\ufe48\u{10781}-\u{1ccf9}\u{1d4c1}\u{1d6a4}\u{1d7ca}\u{1d7cb}\u{1e030}-\u{1fbf9}]`,
  'u',
)

/** Returns the text from which PostgreSQL derives SCRAM keys: the result of SASLprep, or the password itself if that refuses it. */
export function preparePassword(password: string): string {
  try {
    return PROHIBITED_BEFORE_NORMALIZATION.test(password) ? password : saslprep(password)
  } catch {
    return password
  }
}
