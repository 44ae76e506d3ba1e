/** Makes a process of root go on as the owner of a path. */

import { statSync } from 'node:fs'

/** After `sudo`, the server's own user could not read the new files. */
export function becomeOwner(path: string): void {
  const { uid = 0, gid = 0 } = statSync(path, { throwIfNoEntry: false }) ?? {}
  if (uid === 0 || process.geteuid?.() !== 0) return
  process.setgid?.(gid)
  process.setuid?.(uid)
}
