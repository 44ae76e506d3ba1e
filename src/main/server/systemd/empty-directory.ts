/** What `holdfast server --systemd` says when its data directory is empty. A new cluster would hide a restored one. */

import { existsSync, lstatSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { shellWord } from '../../../base/shell-word.ts'
import { StoreError } from '../../../model/errors.ts'
import { restoreCommand } from '../../../model/history/restore-commands.ts'
import { clusterDirDefault } from '../../local/cluster-file.ts'
import { asRoot } from '../steps/start-command.ts'
import { runProgram } from './system.ts'

/** Where a command without --data leaves its cluster: in its working directory, which is usually a home. */
async function strayCluster(): Promise<string | undefined> {
  const caller = await runProgram('getent', 'passwd', process.env['SUDO_UID'] ?? '0').catch(() => '')
  return ['.', homedir(), caller.split(':')[5] ?? '.']
    .map((place) => resolve(place, clusterDirDefault))
    .find((path) => existsSync(join(path, 'server.json')))
}

/** A mount point or a link cannot be replaced by a rename. */
function moveCommands(from: string, to: string): string[] {
  const found = lstatSync(to, { throwIfNoEntry: false })
  const [source, target] = [shellWord(from), shellWord(to)]
  if (found === undefined || (found.isDirectory() && found.dev === lstatSync(dirname(to)).dev))
    return [`mv -T ${source} ${target}`]
  return [`cp -a ${source}/. ${target}`, `rm -r ${source}`]
}

export async function emptyDirectoryError(
  dir: string,
  installed: string,
  disks: readonly string[],
): Promise<StoreError> {
  const stray = await strayCluster()
  if (stray !== undefined) {
    const start = `holdfast server --systemd${dir === installed ? '' : ` --data ${shellWord(dir)}`}`
    const commands = [...moveCommands(stray, dir), start].map(asRoot).join(' && ')
    const advice = `If the unit is to run that one, stop its server, and run "${commands}"`
    return new StoreError('USAGE', `${dir} is empty, but ${stray} holds a cluster. ${advice}`)
  }
  const used = disks.find((path) => existsSync(join(path, 'server.json')))
  const ways = 'check that it is mounted, or give --data with the directory of a restored cluster'
  if (used === undefined)
    return new StoreError('USAGE', `${dir} is empty: ${ways}. Only a new machine needs --init or --join`)
  const restore = `${restoreCommand(dir)} --disk ${disks.map(shellWord).join(' ')} --master-key-file FILE`
  const lost = `If it is lost, use --join while other machines run, and otherwise "${asRoot(restore)}"`
  return new StoreError('USAGE', `${dir} is empty, but ${used} holds data of a cluster: ${ways}. ${lost}`)
}
