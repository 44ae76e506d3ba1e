/** `holdfast volume`: creates, lists, copies and removes block volumes. */

import { hostname } from 'node:os'
import type { Command } from 'commander'
import { bareSizeWarning, parseBytes } from '../../config/units.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { checkNewVolumeName, checkVolumeName, volumeLimits } from '../../model/volumes.ts'
import type { VolumeEntry } from '../../sdk/api/volume-types.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, warn, withCommon } from '../context.ts'
import { showPath } from '../data/local/names.ts'
import { localPlace } from '../data/places.ts'
import { examples, showBytes, showName } from '../format.ts'
import { type PutFlags, putOptions } from '../put-options.ts'
import { exportImage } from './export-image.ts'
import { ExportLosses } from './export-losses.ts'
import { findFamily } from './family.ts'
import { addHistoryCommands, showRemovedVolumes, snapshotNames } from './history-commands.ts'
import { showSnapshots } from './history-text.ts'
import { importImage } from './import-image.ts'
import { addReleaseCommand } from './release-command.ts'
import { showVolume, showVolumes } from './tables.ts'

type CreateFlags = CommonOptions & Pick<PutFlags, 'replicas' | 'write'> & { readonly size?: string }
type SizeFlags = CreateFlags & { readonly size: string }

/** Throws USAGE. */
function parseVolumeSize(surroundings: Surroundings, text: string): number {
  const size = parseBytes(text)
  if (size === undefined) {
    throw new StoreError('USAGE', `--size ${quote(text)} is not a size: write for example 20GiB or 1TiB`)
  }
  if (size < 1 || size > volumeLimits.sizeMax) {
    throw new StoreError('USAGE', `--size ${quote(text)} is out of range: use 1B to ${showBytes(volumeLimits.sizeMax)}`)
  }
  const unitWarning = bareSizeWarning(text)
  if (unitWarning !== undefined) warn(surroundings, `--size: ${unitWarning}`)
  return size
}

function withDurability(command: Command): Command {
  return command
    .option('--replicas <n>', 'replicas of each chunk, 1 to 8 (default: 3)')
    .option(
      '--write <concern>',
      'replicas that must be on disk before a flush succeeds: all, quorum or one (default: quorum)',
    )
}

function report(run: Run, verb: string, volume: VolumeEntry, more = ''): void {
  run.result(
    volume,
    `${verb} ${volume.readOnly ? 'snapshot' : 'volume'} ${volume.name}  ${showBytes(volume.size)}${more}`,
  )
}

function isAttached(error: unknown): error is StoreError {
  return isStoreError(error) && error.details.reason === 'attached'
}

/** The message holds the client's description of itself, which must not manipulate the terminal. */
function reworded(error: StoreError, message: string): StoreError {
  return new StoreError(error.code, showName(message), { details: error.details })
}

async function listOne(run: Run, name: string): Promise<void> {
  const { own, expiring } = await findFamily(run.store.volumes, name, run.limits)
  const tables = [
    ...(own.length > 0 ? [showVolumes(own, Date.now())] : []),
    ...(expiring.length > 0 ? [showSnapshots('EXPIRING SNAPSHOT', expiring)] : []),
  ]
  run.result([...own, ...expiring], tables.join('\n\n'))
}

function addBasics(parent: Command, surroundings: Surroundings): void {
  withDurability(withCommon(parent.command('create <name>')))
    .description('create an empty volume; it uses space only for what is written')
    .requiredOption('--size <size>', 'size, for example 20GiB or 1TiB; at most 64TiB')
    .addHelpText('after', examples('holdfast volume create vm1 --size 1TiB'))
    .action((name: string, flags: SizeFlags) => {
      checkNewVolumeName(name)
      const { replicas, write } = putOptions(flags)
      const size = parseVolumeSize(surroundings, flags.size)
      return runWithStore(surroundings, flags, async (run) =>
        report(run, 'created', await run.store.volumes.create(name, { ...run.limits, size, replicas, write })),
      )
    })
  withCommon(parent.command('ls [name]'))
    .description('list volumes and snapshots, and who has each attached; with a name, also its snapshots that expire')
    .action((name: string | undefined, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        if (name !== undefined) return listOne(run, name)
        const volumes = await run.store.volumes.list(run.limits)
        run.result(volumes, showVolumes(volumes, Date.now()) + (await showRemovedVolumes(run)))
      }),
    )
  withCommon(parent.command('info <name>'))
    .description('show the size, settings and attachment of a volume or snapshot')
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const volume = await run.store.volumes.info(name, run.limits)
        run.result(volume, showVolume(volume, Date.now()))
      }),
    )
  withCommon(parent.command('resize <name>'))
    .description('grow a volume; a client sees the new size when it connects again')
    .requiredOption('--size <size>', 'new size, for example 2TiB')
    .addHelpText('after', examples('holdfast volume resize vm1 --size 2TiB'))
    .action((name: string, flags: SizeFlags) => {
      const size = parseVolumeSize(surroundings, flags.size)
      return runWithStore(surroundings, flags, async (run) => {
        const volume = await run.store.volumes.resize(name, size, run.limits)
        report(run, 'resized', volume, volume.attachment === null ? '' : '  (its client must connect again to see it)')
      })
    })
}

function addCopies(parent: Command, surroundings: Surroundings): void {
  withCommon(parent.command('snapshot <name> [snapshot]'))
    .description('create the read-only NAME@SNAPSHOT with all flushed writes; no data moves, and writes continue')
    .addHelpText('after', examples('holdfast volume snapshot vm1 monday', 'holdfast volume snapshot vm1@monday'))
    .action((name: string, given: string | undefined, flags: CommonOptions) => {
      const [volume, snapshot] = snapshotNames(name, given)
      return runWithStore(surroundings, flags, async (run) =>
        report(run, 'created', await run.store.volumes.snapshot(volume, snapshot, run.limits)),
      )
    })
  withCommon(parent.command('clone <source> <name>'))
    .description('create a writable copy of a volume or snapshot; no data moves')
    .addHelpText('after', examples('holdfast volume clone vm1@monday vm2'))
    .action((source: string, name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) =>
        report(run, 'created', await run.store.volumes.clone(source, name, run.limits), `  from ${source}`),
      ),
    )
}

async function exportVolume(run: Run, name: string, path: string, losses?: ExportLosses): Promise<void> {
  const client = `holdfast volume export on ${hostname()}, pid ${process.pid}`.slice(0, volumeLimits.clientCharsMax)
  const volume = await run.store.volumes
    .open(name, { ...run.limits, mode: 'read-only', client, keep: true, onLostFlush: losses?.addFlush })
    .catch(async (error: unknown) => {
      if (!isAttached(error)) throw error
      const { attachment } = await run.store.volumes.info(name, run.limits)
      const to = attachment === null ? '' : ` to ${quote(attachment.client)}`
      const advice = `export a snapshot of it instead (holdfast volume snapshot ${name} SNAPSHOT)`
      throw reworded(error, `volume ${name} is attached${to}: ${advice}`)
    })
  // `runWithStore` closes the volume with the store.
  const dataBytes = await exportImage(run, volume, path, losses?.addGap).finally(() => losses?.end())
  const { size } = volume
  const text = `exported ${name} to ${showPath(path)}  ${showBytes(size)}, ${showBytes(dataBytes)} of data`
  if (path !== '-') run.result({ name, file: path, size, dataBytes, ...losses?.fields }, text)
  losses?.requireNone()
}

function withSkipAdvice(error: unknown): never {
  // A volume whose own records are damaged cannot be opened with the flag either.
  if (!isStoreError(error) || error.code !== 'DATA_LOST') throw error
  throw reworded(error, `${error.message}. To export the rest and list the gaps, add --skip-damaged`)
}

function addTransfers(parent: Command, surroundings: Surroundings): void {
  withDurability(withCommon(parent.command('import <file> <name>')))
    .description('create a volume from a raw image, a block device or stdin (-); blocks of zeros use no space')
    .option('--size <size>', 'size of the volume; required for stdin and pipes (default: the size of the image)')
    .addHelpText(
      'after',
      examples(
        'holdfast volume import debian.raw vm1',
        'xzcat debian.raw.xz | holdfast volume import - vm1 --size 20GiB',
      ),
    )
    .action((file: string, name: string, flags: CreateFlags) => {
      checkNewVolumeName(name)
      const path = localPlace(file).text
      const { replicas, write } = putOptions(flags)
      const size = flags.size === undefined ? undefined : parseVolumeSize(surroundings, flags.size)
      const body = async (run: Run): Promise<void> => {
        const volume = await importImage(run, path, name, { size, replicas, write })
        report(run, 'imported', volume, `, ${showBytes(volume.storedBytes)} stored`)
      }
      return runWithStore(surroundings, flags, body)
    })
  withCommon(parent.command('export <name> <file>'))
    .description('write a snapshot or a detached volume to a sparse raw image, a block device or stdout (-)')
    .option('--skip-damaged', 'write zeros for data that is lost, list those gaps, and then fail with DATA_LOST')
    .addHelpText(
      'after',
      examples('holdfast volume export vm1@monday vm1.raw', 'holdfast volume export vm1@monday - | zstd > vm1.raw.zst'),
    )
    .action((name: string, file: string, flags: CommonOptions & { readonly skipDamaged?: boolean }) => {
      checkVolumeName(name)
      const path = localPlace(file).text
      if (flags.json === true && path === '-') {
        throw new StoreError('USAGE', '--json and "-" both want stdout: name a file')
      }
      return runWithStore(surroundings, flags, (run) =>
        flags.skipDamaged === true
          ? exportVolume(run, name, path, new ExportLosses(surroundings))
          : exportVolume(run, name, path).catch(withSkipAdvice),
      )
    })
}

export function addVolumeCommands(program: Command, surroundings: Surroundings): void {
  const parent = program.command('volume').description('create, snapshot, clone, import and export block volumes')
  addBasics(parent, surroundings)
  addCopies(parent, surroundings)
  addHistoryCommands(parent, surroundings)
  addTransfers(parent, surroundings)
  addReleaseCommand(parent, surroundings)
}
