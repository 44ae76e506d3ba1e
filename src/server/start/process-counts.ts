/**
 * Chooses how many gateway workers and storage processes a machine runs (docs/operating/sizing.md#cores).
 *
 * Half of the cores go to the gateway and a quarter to storage. The rest is for the meta node, for the threads that hash
 * and write, and for the kernel.
 */

import { isLoopbackHost } from '../../model/address.ts'
import { enrollmentLimits } from '../../model/enrollment/machines.ts'
import type { ServerState } from './state-file.ts'

export interface Count {
  readonly count: number
  /** For the operator. */
  readonly reason: string
  /** The number of processes follows the load, up to `count`. */
  readonly isLimit?: true
}

export interface ProcessCounts {
  readonly gateway: Count
  /** What a new machine asks the cluster for. */
  readonly storage: Count
}

export interface MachineSize {
  readonly cores: number
  readonly memoryBytes: number
  readonly disks: number
}

interface ForcedCounts {
  readonly gateway?: Count | undefined
  readonly storage?: Count | undefined
}

/** Undefined: the option was not given. */
interface CountFlags {
  readonly single: boolean
  readonly gatewayWorkers: number | undefined
  readonly storageProcesses: number | undefined
  readonly listen: string | undefined
  readonly advertise: string | undefined
  readonly port: number | undefined
  readonly saved: ServerState['options']
}

/** Three such gateways can already send more requests than the leader answers. */
const chosenWorkersMax = 16
/** For 3+2, the narrowest stripe that saves more than two nodes allow. */
const stripeDisksMin = 5

/** A core counts only with 1 GiB, so that busy processes leave half of the memory to the meta node and the page cache. */
function share({ cores, memoryBytes }: MachineSize, coresEach: number, max: number): Count {
  // The kernel keeps a part of the installed memory.
  const gibibytes = Math.round(memoryBytes / 2 ** 30)
  const count = Math.max(1, Math.floor(Math.min(cores, gibibytes) / coresEach))
  if (count > max) return { count: max, reason: 'the most that a server chooses' }
  const [unit, usable] = gibibytes < cores ? ['GiB of memory', gibibytes] : ['cores', cores]
  return { count, reason: `one for every ${coresEach} ${unit}, and this server may use ${usable}` }
}

function storageShare(size: MachineSize): Count {
  const byCores = share(size, 4, enrollmentLimits.newStorageIdsMax)
  // A stripe must survive the loss of a node, so two nodes would take erasure coding from a machine that stays alone.
  if (byCores.count !== 2 || size.disks < stripeDisksMin) return byCores
  return { count: 3, reason: `${byCores.reason}; a third for erasure coding` }
}

function setBy(option: string, count: number | undefined): Count | undefined {
  return count === undefined ? undefined : { count, reason: `set by --${option}` }
}

/** Servers that share a host may have adjacent ports, and a further storage process would take that of the next one. */
function onSharedHost({ saved, port, advertise, listen }: CountFlags): Count | undefined {
  if (saved['storage-processes'] !== undefined) return undefined
  if (port === undefined && !isLoopbackHost(advertise ?? listen ?? '')) return undefined
  return { count: 1, reason: 'with --port or on loopback, only --storage-processes takes further ports' }
}

/** `workersInFile` comes from the file of `--s3-config`. */
export function forcedCounts(flags: CountFlags, workersInFile: number | undefined): ForcedCounts {
  const single = setBy('single', flags.single ? 1 : undefined)
  const workers = setBy('gateway-workers', flags.gatewayWorkers) ?? setBy('s3-config', workersInFile)
  return {
    // A single process starts without workers in any case.
    gateway: flags.single && workers !== undefined && workers.count > 1 ? { ...workers, isLimit: true } : workers,
    storage: setBy('storage-processes', flags.storageProcesses) ?? single ?? onSharedHost(flags),
  }
}

export function chooseCounts(size: MachineSize, forced: ForcedCounts = {}): ProcessCounts {
  const storage = forced.storage ?? storageShare(size)
  const disks = Math.max(1, size.disks)
  const workers = share(size, 2, chosenWorkersMax)
  return {
    gateway: forced.gateway ?? (workers.count > 1 ? { ...workers, isLimit: true } : workers),
    storage: storage.count > disks ? { count: disks, reason: 'one for each disk' } : storage,
  }
}

/** Explains the number of storage nodes that the cluster has given the machine. `isNew`: at this start. */
export function assignedCount(asked: Count, count: number, isNew: boolean): Count {
  if (count === asked.count) return asked
  const cause = isNew
    ? 'the leader cannot reach the next port, or the cluster is not upgraded'
    : 'a disk stays with its storage node'
  return { count, reason: `not ${asked.count}, because ${cause}` }
}
