/** The free space that a disk keeps from new data. */

/** With a smaller reserve, the index could not record deletes on a full disk. */
const reserveBytesMin = 64 * 1024 * 1024

/** The reserve of a disk in bytes: what is configured, at most 2 % of the filesystem's `totalBytes`, at least 64 MiB. */
export function reserveOf(configuredBytes: number, totalBytes: number): number {
  return Math.max(reserveBytesMin, Math.min(configuredBytes, Math.floor(totalBytes * 0.02)))
}

/** The space above the reserve. The smallest reserve gives 40 MiB, which holds one step of a volume's merge. */
export function headroomOf(reserveBytes: number, totalBytes: number): number {
  return Math.floor(Math.min((reserveBytes * 5) / 8, totalBytes / 16))
}
