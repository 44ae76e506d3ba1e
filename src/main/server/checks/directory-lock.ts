/**
 * Keeps a second `holdfast server` out of a data directory. The lock is an abstract socket, so it writes nothing and
 * ends with its process. Across network namespaces and on other systems, only the locks of the nodes apply.
 */

import { createHash } from 'node:crypto'
import { createServer } from 'node:net'
import { StoreError } from '../../../model/errors.ts'

/** Held until the process ends. `path` has no symbolic links. Throws LOCKED. */
export function lockDirectory(path: string): Promise<void> {
  if (process.platform !== 'linux') return Promise.resolve()
  const name = `\0holdfast-server-${createHash('sha256').update(path).digest('hex')}`
  return new Promise((resolve, reject) => {
    createServer((socket) => socket.destroy())
      .once('error', (error: NodeJS.ErrnoException) => {
        if (error.code !== 'EADDRINUSE') resolve()
        else reject(new StoreError('LOCKED', `"holdfast server" is already running in ${path}: stop it first`))
      })
      .listen(name, resolve)
      .unref()
  })
}
