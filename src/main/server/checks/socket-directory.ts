/**
 * Chooses the directory for the Unix sockets of a machine's nodes. It is not in the data directory: that path may be too
 * long, its filesystem may be full or frozen, and tools that copy it fail on sockets.
 */

import { createHash } from 'node:crypto'
import { accessSync, constants, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { socketDirectoryVariable } from '../../../config/environment.ts'
import { socketDirectoryBytesMax } from '../../../drivers/lane/unix-socket.ts'

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return true
  } catch {
    return false
  }
}

/** Sets it for this process and its children, unless the operator has. `dir` has no symbolic links. */
export function chooseSocketDirectory(dir: string): void {
  if (process.env[socketDirectoryVariable]) return
  // Each start gets the same name, so that crashes leave at most one directory.
  const name = `holdfast-sockets-${createHash('sha256').update(`${process.geteuid?.()} ${dir}`).digest('hex').slice(0, 16)}`
  const fits = (parent: string): boolean => Buffer.byteLength(resolve(parent, name)) <= socketDirectoryBytesMax
  // A container with a read-only root has only the last.
  const parent = [tmpdir(), '/tmp', '/dev/shm'].find((one) => fits(one) && isWritable(one))
  const directory = resolve(parent ?? '/tmp', name)
  process.env[socketDirectoryVariable] = directory
  process.once('exit', () => {
    try {
      rmdirSync(directory)
    } catch {
      // No node has made it, or a killed node has left its socket for the next start to replace.
    }
  })
}
