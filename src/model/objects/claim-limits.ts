/** The times and sizes of the claims by which downloads and backups keep deleted data. */

const minuteMs = 60_000
const hourMs = 60 * minuteMs

export const downloadClaimLimits = {
  /** A read that ends this soon after its object was opened claims nothing. The shortest grace period covers it. */
  afterMs: 500,
  renewMs: 2000,
  /** A new leader waits this long for the renewals: one interval, and a client's search for the leader. */
  learnMs: 5000,
  /** A claim ends this long after its last renewal. */
  lifeMs: 30_000,
  /** A stream that is not read for this long has stalled. */
  idleMs: 15 * minuteMs,
  /** The same for a server that closes dead connections itself. Socket buffers hide a slow client's progress from the SDK. */
  serverIdleMs: 2 * hourMs,
  /** Manifests in one list of a call. */
  batchMax: 256,
} as const

export const backupClaimLimits = {
  /** Covers daily backups, also if one is late. */
  keepMsDefault: 48 * hourMs,
  keepMsMax: 366 * 24 * hourMs,
  /** A backup that has reported no progress for this long counts as abandoned. */
  runMsMax: hourMs,
  extendMs: 10 * minuteMs,
  runningMax: 8,
  /** The claims of archives' runs, including those that a crash has left behind. */
  holdsMax: 32,
  holdsVersion: 5,
} as const
