/** Maximum length of the reason of an operation, characters. */
export const REASON_CHARS_MAX = 400

/** Most ranges in one request to confirm the region lease. */
export const CONFIRM_RANGES_MAX = 16_384
