/** Exports from copies of simulated disks, some of them with a damaged or an old journal. */

import { isStoreError } from '../../model/errors.ts'
import { bystander } from '../cluster/run.ts'
import { exportDisks } from '../export/disks.ts'
import type { RecoveryContext } from '../recovery/context.ts'
import type { SimServer } from '../recovery/server.ts'
import { contentTypeOf } from '../undo/past.ts'
import { SimDirectory } from '../world/directories.ts'
import { type ExportNames, type ExportRun, type ExportSource, machinesIn, withDamagedMiddle } from './testbed.ts'

function damageJournal({ backups }: SimDirectory): void {
  for (const name of backups.names)
    if (name.endsWith('.hfj')) backups.replace(name, withDamagedMiddle(backups.peekWhole(name)))
}

export class SimExports {
  readonly #context: RecoveryContext
  readonly #servers: readonly SimServer[]
  /** By path. They hold only the backups and the journal. */
  readonly #earlier = new Map<string, SimDirectory>()

  constructor(context: RecoveryContext, servers: readonly SimServer[]) {
    this.#context = context
    this.#servers = servers
  }

  /** From now on, `an old journal` is the present one. */
  keepJournals(): void {
    for (const { directory } of this.#servers.flatMap(({ disks }) => disks)) {
      const copy = new SimDirectory(directory.path)
      copy.backups.copyFrom(directory.backups)
      this.#earlier.set(directory.path, copy)
    }
  }

  async run({ bucket, volume }: ExportNames, source: ExportSource, machine: SimServer): Promise<ExportRun> {
    const context = this.#context
    const working = machinesIn(source, this.#servers, machine).flatMap(({ disks }) =>
      disks.filter((disk) => !disk.isDead),
    )
    const disks = working.map(({ directory }) => directory.copy())
    for (const disk of disks) {
      if (source === 'a damaged journal') damageJournal(disk)
      if (source === 'an old journal') disk.backups.copyFrom((this.#earlier.get(disk.path) ?? disk.copy()).backups)
    }
    context.tell(`export from ${source}`)
    try {
      const { files, failures, coverage, isComplete } = await exportDisks(
        { ...context.env(bystander('export')), crypto: context.crypto },
        disks,
      )
      const own = [...files].filter(([name]) => name.startsWith(`${bucket}/`))
      const contents = own.map(([name, bytes]) => [name.slice(bucket.length + 1), contentTypeOf(bytes)] as const)
      const failure = isComplete ? undefined : (failures[0]?.reason ?? JSON.stringify(coverage))
      return { failure, files: Object.fromEntries(contents), image: files.get(`_volumes/${volume}`) }
    } catch (error) {
      if (!isStoreError(error) || error.code === 'INTERNAL') throw error
      return { failure: error.message, files: {} }
    }
  }
}
