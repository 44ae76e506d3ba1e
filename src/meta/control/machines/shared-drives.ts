/** Disks that are partitions, logical volumes, subvolumes or loop files of one drive. They have their own space, but fail together. */

import { failuresSurvived } from '../../../core/erasure/layout.ts'
import type { DomainCounts } from '../../../model/disks/tolerance.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { shortList } from '../../../model/short-list.ts'
import type { DiskView } from '../nodes/views.ts'

type Disk = Pick<DiskView, 'driveId' | 'filesystem' | 'machine'>

/** A volume or a pool may span several drives, and share only one of them with another disk. */
function groupByDrive(disks: readonly Disk[]): Disk[][] {
  const groups = new Map<string, Disk[]>()
  const idsOf = ({ driveId }: Disk): string[] => driveId.split('+').filter(Boolean)
  for (const disk of disks) {
    const group = [...new Set(idsOf(disk).flatMap((id) => groups.get(id) ?? [])), disk]
    for (const id of group.flatMap(idsOf)) groups.set(id, group)
  }
  return [...new Set(groups.values())]
}

export class SharedDrives {
  readonly #disks: number
  /** A drive with one filesystem is left to FILESYSTEM_SHARED. */
  readonly #groups: readonly (readonly Disk[])[]

  /** `disks`: those in service. */
  constructor(disks: readonly Disk[]) {
    this.#disks = disks.length
    this.#groups = groupByDrive(disks).filter((group) => new Set(group.map((disk) => disk.filesystem)).size > 1)
  }

  /** Counts drives instead of disks. It assumes the worst placement, because data may be older than the knowledge of the drives. */
  tolerance(data: DomainCounts): DomainCounts {
    if (this.#groups.length === 0) return data
    const alone = Array<number>(this.#disks - this.#groups.flat().length).fill(1)
    const drives = failuresSurvived([...this.#groups.map(({ length }) => length), ...alone], data.disks)
    // Whatever survives a machine survives a drive in it.
    const isNested = this.#groups.every((group) => new Set(group.map(({ machine }) => machine)).size === 1)
    return { ...data, disks: Math.min(data.disks, Math.max(drives, isNested ? data.machines : 0)) }
  }

  notices(): HealthFinding[] {
    if (this.#groups.length === 0) return []
    const lines = this.#groups.map((group) => {
      const machines = [...new Set(group.map(({ machine }) => machine))].sort()
      return `${group.length} disks of machine ${shortList(machines)} are on one drive`
    })
    const summary = `${shortList(lines.sort(), '; ', 3)}: they fail together, and count as one in "can lose"`
    return [{ code: 'DRIVE_SHARED', severity: 'notice', summary }]
  }
}
