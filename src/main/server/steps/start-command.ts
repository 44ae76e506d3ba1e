/** The commands that a restore prints, as its caller must type them. */

import { statSync } from 'node:fs'
import { shellWord } from '../../../base/shell-word.ts'
import { flagsOf } from '../../../server/start/client-options.ts'
import type { ServerState } from '../../../server/start/state-file.ts'
import { installedDirectory, serviceUser } from '../../discovery/candidates.ts'
import { typedCommand } from '../../process/typed-command.ts'
import { canAdopt } from '../systemd/paths.ts'

const hasSudo = process.env['SUDO_UID'] !== undefined
/** Read before the command becomes the directory's owner. */
const isPrivileged = process.geteuid?.() === 0 || hasSudo

/** A root shell needs no sudo, and its machine may have none. */
export function asRoot(command: string): string {
  return hasSudo ? `sudo ${command}` : command
}

/** A command of the cluster in `dir`. Only the directory's owner and root can read its admin key. */
export function clusterCommand(command: string, dir: string): string {
  return asRoot(`${command} --dir ${shellWord(dir)}`)
}

function plainStart(dir: string): string {
  const [server, data] = [`${typedCommand()} server`, `--data ${shellWord(dir)}`]
  const installed = installedDirectory('/etc')
  if (isPrivileged && dir === installed) return asRoot(`${server} --systemd`)
  if (isPrivileged && canAdopt(installed, dir)) return asRoot(`${server} --systemd ${data}`)
  // A start as root would leave files that the owner cannot read.
  const uid = process.geteuid?.() ?? 0
  return isPrivileged && uid !== 0 ? `sudo -u '#${uid}' ${server} ${data}` : asRoot(`${server} ${data}`)
}

export function startCommand(dir: string, options: ServerState['options'] = {}): string {
  return [plainStart(dir), ...flagsOf(options)].join(' ')
}

/** After a reinstallation, the unit's user may have another id than the disks. `--systemd` adopts only those of root. */
export function ownerLines(dir: string, disks: readonly string[]): string[] {
  if (process.geteuid?.() !== 0 || dir !== installedDirectory('/etc')) return []
  const foreign = disks.filter((path) => (statSync(path, { throwIfNoEntry: false })?.uid ?? 0) !== 0)
  if (foreign.length === 0) return []
  const owner = serviceUser('/etc') === undefined ? 'root' : 'holdfast'
  return ['Change the owner of the disks:', `  ${asRoot(`chown -R ${owner}: ${foreign.map(shellWord).join(' ')}`)}`]
}

/** `left` are the options of the lost machine that the restore has not taken over. */
export function startLines(dir: string, left: ServerState['options']): string[] {
  const lines = ['Start this machine:', `  ${startCommand(dir)}`]
  if (Object.keys(left).length === 0) return lines
  return [
    ...lines,
    'The original had further options. Unless this is a trial, stop it, put back any files that they name, and start with them:',
    `  ${startCommand(dir, left)}`,
  ]
}
