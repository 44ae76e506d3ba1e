/**
 * Keeps a second `holdfast server` out of a data directory. The lock is an abstract socket, so it writes nothing and
 * ends with its process. Across namespaces and on other systems, only the ports and the locks of the nodes apply.
 */

import { createHash } from 'node:crypto'
import { readlinkSync } from 'node:fs'
import { createServer } from 'node:net'
import { StoreError } from '../../../model/errors.ts'

/** Containers that share the host's network have different directories at one path. */
function mountNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/mnt')
  } catch {
    return ''
  }
}

/** Held until the process ends. `path` has no symbolic links. Throws LOCKED. */
export function lockDirectory(path: string): Promise<void> {
  if (process.platform !== 'linux') return Promise.resolve()
  const name = `\0holdfast-server-${createHash('sha256').update(`${mountNamespace()} ${path}`).digest('hex')}`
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
