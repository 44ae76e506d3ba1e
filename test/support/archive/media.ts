/**
 * Real filesystems for an archive: ext4 and exFAT on a loop device, and sshfs over loopback.
 *
 * Invariant: each is unmounted even if the test process is killed.
 */

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { promisify } from 'node:util'
import { loopFilesystems, mountLoopFilesystem } from '../disk/loop-filesystem.ts'
import { until } from '../processes.ts'
import type { Requirement } from '../requires.ts'

export interface Medium {
  mount(): Promise<void>
  /** Takes it away while it is in use. Open files fail. */
  pull(): Promise<void>
  remove(): Promise<void>
}

export interface Share extends Medium {
  /** No call gets an answer until it is pulled. */
  hang(): void
}

const sftpServer = '/usr/lib/openssh/sftp-server'
const fuse = { root: process.geteuid?.() === 0, FUSE: existsSync('/dev/fuse') }
export const shareNeeds: readonly Requirement[] = [fuse, 'sshfs', { 'sftp-server': existsSync(sftpServer) }]

/** It does not block, because this process serves the share. */
async function run(program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args)).stdout.trim()
}

/** Runs a FUSE program in the foreground. The returned function kills it and detaches its mount. */
async function mountFuse(path: string, command: readonly string[]): Promise<() => Promise<void>> {
  const script = '"$@" </dev/null & read _; kill -KILL $!; wait; umount --lazy "$0"'
  const shell = spawn('sh', ['-c', script, path, ...command], { stdio: ['pipe', 'ignore', 'ignore'], detached: true })
  const ended = once(shell, 'exit')
  await until(`${path} is mounted`, () => run('mountpoint', path), 20_000)
  return async () => {
    shell.stdin.end()
    await ended
  }
}

async function ext4(path: string): Promise<Medium> {
  const filesystem = mountLoopFilesystem(path, 'ext4', '1G')
  return {
    mount: async () => filesystem.mount(),
    pull: async () => {
      filesystem.shutDown()
      filesystem.unmount()
    },
    remove: () => filesystem.remove(),
  }
}

async function exfat(path: string): Promise<Medium> {
  const image = `${path}.image`
  mkdirSync(path)
  await run('truncate', '--size', '1G', image)
  await run('mkfs.exfat', image)
  let pull = async (): Promise<void> => undefined
  const mount = async (): Promise<void> => {
    const device = await run('losetup', '--find', '--show', image)
    try {
      pull = await mountFuse(path, ['mount.exfat-fuse', '-d', device, path])
    } finally {
      // A device that is in use is detached when its last user ends.
      await run('losetup', '--detach', device)
    }
  }
  await mount()
  return { mount, pull: () => pull(), remove: () => pull() }
}

/** Its files are kept in `PATH.files`. */
export async function sshfs(path: string): Promise<Share> {
  const files = `${path}.files`
  for (const folder of [path, files]) mkdirSync(folder, { recursive: true })
  const servers: ChildProcess[] = []
  const listener = createServer({ pauseOnConnect: true, noDelay: true }, (socket) => {
    // It ends with this process, also while it is stopped.
    servers.push(spawn('setpriv', ['--pdeathsig', 'KILL', sftpServer], { stdio: [socket, socket, 'ignore'] }))
    socket.destroy()
  })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  const port = `directport=${(listener.address() as AddressInfo).port}`
  let unmount = async (): Promise<void> => undefined
  const mount = async (): Promise<void> => {
    unmount = await mountFuse(path, ['sshfs', '-f', '-o', port, `127.0.0.1:${files}`, path])
  }
  const pull = async (): Promise<void> => {
    for (const server of servers.splice(0)) server.kill('SIGKILL')
    await unmount()
  }
  await mount()
  return {
    mount,
    pull,
    hang: () => servers.forEach((server) => server.kill('SIGSTOP')),
    remove: () => pull().finally(() => void listener.close()),
  }
}

/** Each function mounts a new filesystem at the path. */
export const media: readonly {
  readonly name: string
  readonly needs: readonly Requirement[]
  readonly create: (path: string) => Promise<Medium>
}[] = [
  { name: 'ext4', needs: loopFilesystems, create: ext4 },
  { name: 'exFAT', needs: [...loopFilesystems, fuse, 'mount.exfat-fuse', 'mkfs.exfat'], create: exfat },
  { name: 'sshfs', needs: shareNeeds, create: sshfs },
]
