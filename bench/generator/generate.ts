/**
 * Adds objects to a stopped cluster of `holdfast server` by writing its files, because puts would take hours. Every
 * machine must be a member, the bucket must exist, and the disks must be empty.
 */

import { spawn } from 'node:child_process'
import { copyFileSync, existsSync, linkSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { uint } from '../../src/base/schema.ts'
import { keys } from '../../src/core/meta/schema/keys.ts'
import { clusterRecord, diskRecord } from '../../src/core/meta/schema/records.ts'
import { readApplied } from '../../src/core/meta/view.ts'
import { createLevelFactory } from '../../src/drivers/leveldb/kv.ts'
import { createXxHasher } from '../../src/drivers/system/hasher.ts'
import { pointerFile } from '../../src/meta/state/machine.ts'
import type { Kv } from '../../src/ports/kv.ts'
import { backupFolderName } from '../../src/server/backups/names.ts'
import { metaName } from '../../src/server/member/meta-directory.ts'
import { endProcess, outputOf, stopAtEnd } from '../lib/processes.ts'
import { cutLog, settled } from '../meta/state-image.ts'
import type { Plan, PlannedDisk } from './plan.ts'
import { recordOf, writeState } from './state.ts'
import { orderedWrites } from './writer.ts'

export interface MachineFiles {
  readonly data: string
  readonly disks: readonly string[]
}

/** The name changes with each snapshot that the member installs. */
export function stateNameOf({ data }: MachineFiles): string {
  const pointer = join(data, metaName, pointerFile)
  return existsSync(pointer) ? readFileSync(pointer, 'utf8').trim() : 'state'
}

export const statePathOf = (machine: MachineFiles): string => join(machine.data, metaName, stateNameOf(machine))

export function hasBackup({ disks }: MachineFiles): boolean {
  const folders = disks.map((disk) => join(disk, backupFolderName))
  return folders.every((folder) => existsSync(folder) && readdirSync(folder).some((name) => name.endsWith('.hfb')))
}

const openState = (machine: MachineFiles): Promise<Kv> =>
  createLevelFactory(join(machine.data, metaName), orderedWrites).open(stateNameOf(machine))

/** A disk may know of an entry that only this member has applied. */
async function furthestOf(machines: readonly MachineFiles[]): Promise<MachineFiles> {
  const indexes: number[] = []
  for (const machine of machines) {
    const kv = await openState(machine)
    indexes.push(readApplied(kv).index)
    await kv.close()
  }
  return machines[indexes.indexOf(Math.max(...indexes))] as MachineFiles
}

function plannedDisk(kv: Kv, path: string): PlannedDisk {
  const { diskId: id } = JSON.parse(readFileSync(join(path, 'identity'), 'utf8')) as { diskId: string }
  const disk = recordOf(kv, keys.diskById(id), uint)
  return { path, id, disk, generation: recordOf(kv, keys.disk(disk), diskRecord).generation }
}

/** LevelDB never changes a table, so the members can share them. */
function copyState(from: string, to: string): void {
  rmSync(to, { recursive: true })
  mkdirSync(to, { mode: 0o700 })
  for (const name of readdirSync(from))
    (name.endsWith('.ldb') ? linkSync : copyFileSync)(join(from, name), join(to, name))
}

export async function generate(machines: readonly MachineFiles[], objects: number): Promise<void> {
  const source = await furthestOf(machines)
  const kv = await openState(source)
  const plan: Plan = {
    objects,
    firstChunk: recordOf(kv, keys.cluster(), clusterRecord).nextChunk,
    machines: machines.map(({ disks }) => disks.map((path) => plannedDisk(kv, path))),
  }
  const program = [join(import.meta.dirname, 'disk-program.js'), JSON.stringify(plan)]
  const { sumInto } = await createXxHasher()
  const child = spawn(process.execPath, program, { stdio: ['ignore', 'pipe', 'inherit'] })
  stopAtEnd(() => endProcess(child, 'SIGKILL'))
  const [, { index, term }] = await Promise.all([outputOf(child), writeState(kv, plan, sumInto)])
  await settled(statePathOf(source))
  await kv.close()
  for (const machine of machines) {
    if (machine !== source) copyState(statePathOf(source), statePathOf(machine))
    await cutLog(join(machine.data, metaName), index, term)
    // No journal leads from these backups to the new state.
    for (const disk of machine.disks) rmSync(join(disk, backupFolderName), { recursive: true, force: true })
  }
}
