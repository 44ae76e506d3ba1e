/** Gives the errors of LevelDB their codes. */

import { corruptStoreAdvice } from '../../model/disks/advice.ts'
import { StoreError } from '../../model/errors.ts'
import { Damage } from './check.ts'

function saysFull(reason: string): boolean {
  return /no space left|disk quota exceeded/i.test(reason)
}

/** Runs `work` and maps its errors to NO_SPACE, CORRUPT or IO, prefixed with `doing`. */
export async function guard<T>(doing: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    const cause = error instanceof Error ? (error.cause ?? error) : error
    const reason = cause instanceof Error ? cause.message : String(cause)
    if (reason.startsWith('Corruption') || error instanceof Damage) {
      throw new StoreError('CORRUPT', `${doing}: ${reason}${corruptStoreAdvice}`, { cause: error })
    }
    throw new StoreError(saysFull(reason) ? 'NO_SPACE' : 'IO', `${doing}: ${reason}`, { cause: error })
  }
}

export function openError(error: unknown, name: string, location: string): StoreError {
  const cause = error instanceof Error ? error.cause : undefined
  const code = (cause as { code?: unknown } | undefined)?.code
  const reason = cause instanceof Error ? cause.message : String(error)
  if (code === 'LEVEL_LOCKED') {
    return new StoreError(
      'LOCKED',
      `open ${location}: another process has locked it; stop that process or use another directory`,
      {
        cause: error,
      },
    )
  }
  if (code === 'LEVEL_CORRUPTION') {
    return new StoreError('CORRUPT', `open store ${name} in ${location}: ${reason}${corruptStoreAdvice}`, {
      cause: error,
    })
  }
  const full = saysFull(reason)
  const advice = full ? '; free some space' : ''
  return new StoreError(full ? 'NO_SPACE' : 'IO', `open store ${name} in ${location}: ${reason}${advice}`, {
    cause: error,
  })
}
