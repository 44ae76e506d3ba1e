/** The programs of the operating system that `holdfast server --systemd` runs. */

import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { StoreError } from '../../../model/errors.ts'

export const serverUnit = 'holdfast-server'
export const serviceUserName = 'holdfast'

export interface Owner {
  readonly uid: number
  readonly gid: number
}

/** Resolves to its output. Throws IO with the program's own message. */
export function runProgram(program: string, ...args: readonly string[]): Promise<string> {
  // After a plain `su`, the PATH lacks useradd.
  const env = { PATH: `${process.env['PATH'] || '/usr/bin:/bin'}:/usr/sbin:/sbin` }
  return new Promise((resolve, reject) => {
    execFile(program, args, { env }, (cause, stdout, stderr) => {
      if (cause === null) return resolve(stdout.trim())
      const why = cause.code === 'ENOENT' ? 'it is not installed' : stderr.trim() || cause.message
      reject(new StoreError('IO', `"${[program, ...args].join(' ')}" failed: ${why}`, { cause }))
    })
  })
}

export function isUnitEnabled(): boolean {
  return existsSync(`/etc/systemd/system/multi-user.target.wants/${serverUnit}.service`)
}

/** 0 while the unit does not run. */
export async function unitPid(): Promise<number> {
  return Number(await runProgram('systemctl', 'show', '--property=MainPID', '--value', serverUnit))
}

/** Throws USAGE. */
export async function checkSystem(): Promise<void> {
  if (process.geteuid?.() !== 0) throw new StoreError('USAGE', '--systemd needs root: run the command with sudo')
  await unitPid().catch((cause: unknown) => {
    const message = 'systemd does not run on this machine: leave out --systemd, and the server runs in the foreground'
    throw new StoreError('USAGE', message, { cause })
  })
}

/** Creates the user if it is missing. */
export async function serviceOwner(): Promise<Owner> {
  const entry = (table: string): Promise<string> => runProgram('getent', table, serviceUserName)
  if (!(await entry('passwd').catch(() => ''))) {
    const group = (await entry('group').catch(() => '')) ? `--gid=${serviceUserName}` : '--user-group'
    const flags = ['--system', group, '--home-dir=/var/lib/holdfast', '--shell=/usr/sbin/nologin']
    await runProgram('useradd', ...flags, serviceUserName)
  }
  const { 2: uid, 3: gid } = (await entry('passwd')).split(':')
  return { uid: Number(uid), gid: Number(gid) }
}
