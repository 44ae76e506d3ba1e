/** Classifies the errors of disk reads. */

import { ioErrorClass } from '../../../core/health/disk.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'

/** True when a place of the disk cannot be read; not when the process lacks something, nor when the disk is out of service. */
export function isUnreadable(error: unknown): boolean {
  return ioErrorClass(error) === 'io' && !(isStoreError(error) && error.code === 'DISK_FAILED')
}

/** What the log says cannot be told now. It may be in a moment, so nothing may be concluded from it. */
export class PassingError extends StoreError {
  constructor(what: string, cause?: unknown) {
    const reason = cause instanceof Error ? ` (${cause.message})` : ''
    super('IO', `${what}${reason}: look after the disk and its cable, then start the node again`, { cause })
  }
}
