/** Runs `holdfast export` again and again into one directory, also from disks with a damaged or an old journal. */

import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { backupFolderName } from '../../src/server/backups/names.ts'
import { journalLagMs } from '../../src/server/restore/later-changes.ts'
import {
  type ExportNames,
  type ExportRun,
  type ExportSource,
  machinesIn,
  withDamagedMiddle,
} from '../../src/sim/claims/testbed.ts'
import { contentTypeOf } from '../../src/sim/undo/past.ts'
import { runCli } from '../support/processes.ts'
import { untilJournaled } from '../support/server/journal.ts'
import type { TestMachine } from '../support/server/machines.ts'
import type { Cluster } from './cluster.ts'
import { ignoreMissing, pathsIn } from './watch.ts'

type Files = ReadonlyMap<string, Uint8Array>

const attemptsMax = 3

function hasOtherJournal(source: ExportSource): boolean {
  return source === 'an old journal' || source === 'a damaged journal'
}

/** The backups and journals of a disk, without those that its server prunes meanwhile. */
function backupsOf(disk: string): Files {
  const folder = join(disk, backupFolderName)
  const files = new Map<string, Uint8Array>()
  for (const path of pathsIn(folder, /\.hf[bj]$/)) {
    try {
      files.set(relative(folder, path), readFileSync(path))
    } catch (error) {
      ignoreMissing(error)
    }
  }
  return files
}

export class RepeatedExport {
  readonly #cluster: Cluster
  readonly #root: string
  /** By disk. */
  readonly #earlier = new Map<string, Files>()

  constructor(cluster: Cluster, root: string) {
    this.#cluster = cluster
    this.#root = root
  }

  /** From now on, `an old journal` is the present one. */
  async keepJournals(): Promise<void> {
    await untilJournaled(this.#cluster.machines[0]!)
    for (const disk of this.#cluster.disks) this.#earlier.set(disk, backupsOf(disk))
  }

  /**
   * As `run`, for a cluster without clients. Its servers still expire snapshots and delete chunks. An export rightly
   * reports such a change if the journal does not have it yet, and advises a repeat.
   */
  async runWithoutClients(names: ExportNames, source: ExportSource, machine: TestMachine): Promise<ExportRun> {
    for (let attempt = 1; ; attempt++) {
      const sinceMs = Date.now() - journalLagMs
      const run = await this.run(names, source, machine)
      const lacksChanges = !hasOtherJournal(source) && run.failure?.includes('the metadata lacks changes') === true
      if (!lacksChanges || attempt === attemptsMax || this.#lastChangeMs() < sinceMs) return run
    }
  }

  /** A disk stores a new mark only after a change of data. */
  #lastChangeMs(): number {
    const marks = this.#cluster.disks.flatMap((disk) => ['mark-a', 'mark-b'].map((name) => join(disk, name)))
    return Math.max(...marks.map((path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0))
  }

  async run({ bucket, volume }: ExportNames, source: ExportSource, machine: TestMachine): Promise<ExportRun> {
    const [cluster, into] = [this.#cluster, join(this.#root, 'files')]
    const disks = machinesIn(source, cluster.machines, machine)
      .flatMap((one) => cluster.disksOf(one))
      .map((disk, at) => this.#viewOf(disk, source, join(this.#root, `disk-${at}`)))
    const key = ['--master-key-file', join(machine.dir, 'security/master.key')]
    const { code, stderr } = await runCli([
      'export',
      bucket,
      `_volumes/${volume}`,
      '--disk',
      ...disks,
      '--into',
      into,
      ...key,
      '--scratch',
      cluster.root,
    ])
    if (code !== 0) return { failure: stderr, files: {} }
    const folder = join(into, bucket)
    const paths = readdirSync(folder).flatMap((name) => pathsIn(join(folder, name), /./))
    const contents = paths.map((path) => [relative(folder, path), contentTypeOf(readFileSync(path))] as const)
    const image = readFileSync(join(into, '_volumes', `${volume}.img`))
    return { failure: undefined, files: Object.fromEntries(contents), image }
  }

  /** A directory with links to the disk's data, and with other backups and journals. */
  #viewOf(disk: string, source: ExportSource, view: string): string {
    if (!hasOtherJournal(source)) return disk
    rmSync(view, { recursive: true, force: true })
    mkdirSync(join(view, backupFolderName), { recursive: true })
    for (const name of readdirSync(disk)) if (name !== backupFolderName) symlinkSync(join(disk, name), join(view, name))
    for (const [name, bytes] of source === 'an old journal' ? (this.#earlier.get(disk) ?? []) : backupsOf(disk)) {
      const isDamaged = source === 'a damaged journal' && name.endsWith('.hfj')
      writeFileSync(join(view, backupFolderName, name), isDamaged ? withDamagedMiddle(bytes) : bytes)
    }
    return view
  }
}
