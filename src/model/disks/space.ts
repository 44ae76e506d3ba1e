/** Sums of disk space. Every disk reports the figures of its whole filesystem, so a sum must count a shared filesystem once. */

interface DiskSpace {
  /** Empty when it is not known: the disk then counts as a filesystem of its own. */
  readonly filesystem: string
  readonly capacityBytes: number
  readonly usedBytes: number
  readonly freeForNewBytes: number
}

export interface Space {
  readonly filesystems: number
  readonly capacityBytes: number
  /** Includes the files of other programs. */
  readonly usedBytes: number
  readonly freeForNewBytes: number
}

export function sumSpace(disks: readonly DiskSpace[]): Space {
  const byFilesystem = new Map<string | DiskSpace, DiskSpace>()
  for (const disk of disks) {
    const key = disk.filesystem || disk
    // A disk that takes no writes reports no free space, although its filesystem may have some.
    if (disk.freeForNewBytes > (byFilesystem.get(key)?.freeForNewBytes ?? -1)) byFilesystem.set(key, disk)
  }
  const sum = { filesystems: byFilesystem.size, capacityBytes: 0, usedBytes: 0, freeForNewBytes: 0 }
  for (const disk of byFilesystem.values()) {
    sum.capacityBytes += disk.capacityBytes
    sum.usedBytes += disk.usedBytes
    sum.freeForNewBytes += disk.freeForNewBytes
  }
  return sum
}
