/** Classifies the errors of disk reads. */

import { ioErrorClass } from '../../../core/health/disk.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'

/** True for a media error; false for a resource shortage or a failed disk. */
export function isUnreadable(error: unknown): boolean {
  return ioErrorClass(error) === 'io' && !(isStoreError(error) && error.code === 'DISK_FAILED')
}

/** A read error that may be transient, so nothing may be concluded about the log. */
export class TransientReadError extends StoreError {
  constructor(what: string, cause?: unknown) {
    const reason = cause instanceof Error ? ` (${cause.message})` : ''
    super('IO', `${what}${reason}: check the disk and its cable, then restart the node`, { cause })
  }
}
