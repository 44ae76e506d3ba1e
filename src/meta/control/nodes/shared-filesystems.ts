/**
 * Groups the disks that are directories of one filesystem. Each of them reports the space of the whole filesystem, and they fail
 * together. Only heartbeats name filesystems, so a disk of an older node, or of one that this leader has not heard, counts as independent.
 */

import type { HealthFinding } from '../../../model/health-codes.ts'
import { shortList } from '../../../model/short-list.ts'
import type { DiskView } from './views.ts'

export class SharedFilesystems {
  readonly #disks = new Map<string, DiskView[]>()

  /** Moves the disk to that filesystem. An empty id takes it out of its group. */
  set(disk: DiskView, filesystem: string): void {
    if (disk.filesystem === filesystem) return
    const others = this.#disks.get(disk.filesystem)?.filter((other) => other !== disk) ?? []
    if (others.length === 0) this.#disks.delete(disk.filesystem)
    else this.#disks.set(disk.filesystem, others)
    disk.filesystem = filesystem
    if (filesystem !== '') this.#disks.set(filesystem, [...(this.#disks.get(filesystem) ?? []), disk])
  }

  /** The disk, and the other disks in service on its filesystem. */
  groupOf(disk: DiskView): readonly DiskView[] {
    return this.#disks.get(disk.filesystem)?.filter((other) => other === disk || other.record.live) ?? [disk]
  }

  notices(): HealthFinding[] {
    const groups = [...this.#disks.values()]
      .map((disks) => disks.filter(({ record }) => record.live))
      .filter((disks) => disks.length > 1)
    if (groups.length === 0) return []
    const lines = groups.map((disks) => {
      const nodes = [...new Set(disks.map(({ record }) => record.node))].sort()
      return `${disks.length} disks of ${shortList(nodes)} share one filesystem`
    })
    const summary = `${shortList(lines.sort(), '; ', 3)}: they fill up and fail together`
    return [{ code: 'FILESYSTEM_SHARED', severity: 'notice', summary }]
  }
}
