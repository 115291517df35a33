// The files of the LMDB adapter may not import these modules themselves.
export { isShortage } from '@troupe/core/internal/kernel'
export { LmdbMissingError } from '@troupe/strategies/internal'

/** A row file may differ from what was written to it, and is discarded. After any other error, such as `EMFILE`, the file is kept. */
export class CorruptFileError extends Error {}
