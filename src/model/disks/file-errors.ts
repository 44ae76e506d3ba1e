/** Typed errors for those of the filesystem, which have a code such as ENOSPC. */

import { StoreError } from '../errors.ts'

export function systemCode(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined
}

export function isFull(error: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(systemCode(error) ?? '')
}

/** Maps a system error to NO_SPACE (full filesystem or quota) or IO. */
export function fileError(error: unknown, doing: string): StoreError {
  const full = isFull(error)
  const reason = error instanceof Error ? error.message : String(error)
  const isOfDrive = ['EIO', 'EROFS', 'ENODEV', 'ENXIO'].includes(systemCode(error) ?? '')
  const check = isOfDrive ? 'check the drive and its mount' : 'check the directory and its permissions'
  const advice = full ? 'free some space or use another disk' : check
  return new StoreError(full ? 'NO_SPACE' : 'IO', `${doing}: ${reason}; ${advice}`, { cause: error })
}
