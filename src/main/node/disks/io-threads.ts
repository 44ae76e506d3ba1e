/** Divides the I/O threads of a process among its disks. A hung disk blocks its threads permanently. */

/** With fewer concurrent I/Os, writes would wait behind reads. */
const shareMin = 3
const shareWanted = 8
/** What a disk can block besides its engine's share: 2 for index lookups, and 3 for backups, the journal and checks. */
const extraThreads = 5
/** For certificates and DNS, and in a shared process for the meta node and the gateway. */
const otherThreads = 8

/** The pool of a process that runs these disks. In a shared process, the meta node must work even if all of them hang. */
export function threadsWanted(disks: number, sharesProcess: boolean): number {
  return otherThreads + disks * (shareWanted + (sharesProcess ? extraThreads : 0))
}

/** The pool of a supervisor whose nodes are child processes. */
export function supervisorThreads(disks: number): number {
  return 4 + disks * extraThreads
}

/** False if one hung disk could block all threads. */
export function hasEnoughThreads(threads: number): boolean {
  return threads > shareMin + extraThreads
}

/** Concurrent I/Os of one disk's engine. */
export function ioShare(threads: number, disks: number, sharesProcess = false): number {
  // A limit would only slow the disk down.
  if (disks === 1 && !hasEnoughThreads(threads)) return Number.POSITIVE_INFINITY
  const share = sharesProcess
    ? (threads - otherThreads) / disks - extraThreads
    : Math.min(threads / disks, threads - extraThreads - 1)
  return Math.max(shareMin, Math.floor(share))
}
