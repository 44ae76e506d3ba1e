/** Makes a process of root go on as the owner of a path. */

import { statSync } from 'node:fs'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'

/** Node.js 20 refuses every change of the user if it uses the system's libuv (CVE-2024-22017). */
function changeUser(path: string, change: () => void): void {
  try {
    change()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_INVALID_STATE') throw error
    throw new StoreError(
      'USAGE',
      `this build of Node.js cannot switch to the owner of ${quote(path)}: use Node.js 22 or later, or run the command as that user`,
      { cause: error },
    )
  }
}

/** After `sudo`, the server's own user could not read the new files. */
export function becomeOwner(path: string): void {
  const { uid = 0, gid = 0 } = statSync(path, { throwIfNoEntry: false }) ?? {}
  if (uid === 0 || process.geteuid?.() !== 0) return
  changeUser(path, () => {
    process.setgid?.(gid)
    process.setuid?.(uid)
  })
}

/** The server must be able to read what `change` writes. And root must not follow a link that the server's user has made. */
export async function asOwnerOf(dir: string, change: () => Promise<void>): Promise<void> {
  const { uid, gid } = statSync(dir)
  if (process.geteuid?.() !== 0 || uid === 0) return change()
  const ownGroup = process.getegid?.() ?? 0
  changeUser(dir, () => {
    process.setegid?.(gid)
    process.seteuid?.(uid)
  })
  try {
    await change()
  } finally {
    process.seteuid?.(0)
    process.setegid?.(ownGroup)
  }
}
