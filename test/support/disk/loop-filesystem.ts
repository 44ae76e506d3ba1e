/**
 * A filesystem of the test's own on a loop device, which can hang or fail for real.
 *
 * Invariant: it is thawed and unmounted even if the test process is killed. A process that waits for a frozen filesystem
 * cannot be killed, so a separate process does that when the test's end of its pipe closes.
 */

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Requirement } from '../requires.ts'

/** For `requires(...loopFilesystems)`. */
export const loopFilesystems: readonly Requirement[] = [
  { root: process.geteuid?.() === 0, 'loop devices': existsSync('/dev/loop-control') },
  'fsfreeze',
  'losetup',
  'mkfs.ext4',
  'mkfs.xfs',
  'xfs_io',
]

export interface LoopFilesystem {
  readonly path: string
  /** Every write hangs until `thaw`. Reads work. */
  freeze(): void
  /** Does nothing unless it is frozen. Call it before waiting for a process that may hang on it. */
  thaw(): void
  /** Every I/O fails from now on. */
  shutDown(): void
  /** Detaches it at once. Open files keep working. */
  unmount(): void
  mount(): void
  /** Thaws, unmounts and deletes it. */
  remove(): Promise<void>
}

const cleanUp = 'read _; mountpoint -q "$0" && fsfreeze --unfreeze "$0"; umount --lazy "$0"; rm -r "$1"'

function run(program: string, ...args: string[]): void {
  execFileSync(program, args, { stdio: 'pipe' })
}

/** Mounts a new, sparse filesystem at `path`, which is created if it is missing. */
export function mountLoopFilesystem(path: string, type: 'xfs' | 'ext4' | 'btrfs' = 'xfs', size = '4G'): LoopFilesystem {
  const image = join(mkdtempSync(join(tmpdir(), 'holdfast-loop-')), 'image')
  const cleaner = spawn('sh', ['-c', cleanUp, path, dirname(image)], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  const cleaned = once(cleaner, 'exit')
  let wasShutDown = false
  const mount = (): void => {
    if (!wasShutDown) return run('mount', '-o', 'loop', image, path)
    // Another test's mount namespace may still have the failed filesystem, and `-o loop` would return that one.
    const device = execFileSync('losetup', ['--find', '--show', image], { encoding: 'utf8' }).trim()
    try {
      run('mount', ...(type === 'xfs' ? ['-o', 'nouuid'] : []), device, path)
    } finally {
      // The kernel defers this until the unmount.
      run('losetup', '--detach', device)
    }
  }
  /** On a bare mount point, these programs would hit the filesystem above it. */
  const runOnMount = (program: string, ...args: string[]): void => {
    if (statSync(path).dev === statSync(dirname(path)).dev) throw new Error(`${path} is not mounted`)
    run(program, ...args, path)
  }
  mkdirSync(path, { recursive: true })
  run('truncate', '--size', size, image)
  run(`mkfs.${type}`, '-q', image)
  mount()
  let isFrozen = false
  return {
    path,
    freeze: () => {
      runOnMount('fsfreeze', '--freeze')
      isFrozen = true
    },
    thaw: () => {
      if (isFrozen) runOnMount('fsfreeze', '--unfreeze')
      isFrozen = false
    },
    shutDown: () => {
      runOnMount('xfs_io', '-x', '-c', 'shutdown')
      wasShutDown = true
    },
    unmount: () => run('umount', '--lazy', path),
    mount,
    remove: async () => {
      cleaner.stdin.end()
      await cleaned
    },
  }
}
