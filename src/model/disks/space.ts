/** Sums and shows disk space. Every disk reports the figures of its whole filesystem, so a sum must count a shared filesystem once. */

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

const byteUnits = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'] as const

/** `1536` as `1.5 KiB`. */
export function showBytes(bytes: number): string {
  let value = bytes
  let unit = 0
  while (value >= 1024 && unit < byteUnits.length - 1) {
    value /= 1024
    unit++
  }
  return unit === 0 ? `${value} B` : `${value.toFixed(value < 10 ? 1 : 0)} ${byteUnits[unit] ?? ''}`
}

export function showDaysLeft(days: number): string {
  if (days < 1) return 'less than a day'
  return days > 365 ? 'more than a year' : `about ${Math.round(days)} ${days < 1.5 ? 'day' : 'days'}`
}

/** Empty without a forecast. */
export function showForecast({ daysLeft, metadataDaysLeft }: { daysLeft?: number; metadataDaysLeft?: number }): string {
  return Object.entries({ data: daysLeft, metadata: metadataDaysLeft })
    .flatMap(([part, days]) => (days === undefined ? [] : `${showDaysLeft(days)} for ${part}`))
    .join(', ')
}
