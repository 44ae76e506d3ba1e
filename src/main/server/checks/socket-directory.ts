/**
 * Chooses the directory for the Unix sockets of a machine's nodes. It is not in the data directory: that path may be too
 * long, its filesystem may be full or frozen, and tools that copy it fail on sockets.
 */

import { createHash } from 'node:crypto'
import { rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { socketDirectoryVariable } from '../../../config/environment.ts'
import { socketDirectoryBytesMax } from '../../../drivers/lane/unix-socket.ts'

/** Sets it for this process and its children, unless the operator has. `dir` has no symbolic links. */
export function chooseSocketDirectory(dir: string): void {
  if (process.env[socketDirectoryVariable]) return
  // Each start gets the same name, so that crashes leave at most one directory.
  const name = `holdfast-sockets-${createHash('sha256').update(`${process.geteuid?.()} ${dir}`).digest('hex').slice(0, 16)}`
  const preferred = resolve(tmpdir(), name)
  const directory = Buffer.byteLength(preferred) <= socketDirectoryBytesMax ? preferred : join('/tmp', name)
  process.env[socketDirectoryVariable] = directory
  process.once('exit', () => {
    try {
      rmdirSync(directory)
    } catch {
      // No node has made it, or a killed node has left its socket for the next start to replace.
    }
  })
}
