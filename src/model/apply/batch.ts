/** What a batch may hold. A batch makes several admin calls in one Raft entry. */

export const batchVersion = 4

/** Bounds the time for which one entry occupies the state machine. */
export const batchCallsMax = 4096

/** How many files of `server --apply` the cluster remembers. */
export const startFilesMax = 1024

/** An older member would give two new jobs of one entry the same number. */
export const clusterCallsVersion = 6

/** The calls for the address, the defaults, undo and archives. A batch holds them from `clusterCallsVersion` on. */
export const clusterCallNames = [
  'setEndpoint',
  'setDefaults',
  'setUndo',
  'createJob',
  'changeJob',
  'removeJob',
] as const

/** Their handlers read the state through `points` and act only by proposing, so they can run on a draft. */
export const batchCallNames = [
  'createConfiguredBucket',
  'configureBucket',
  'setQuota',
  'setErasure',
  'clearErasure',
  'putPolicy',
  'deletePolicy',
  'attachPolicy',
  'setGrant',
  'addUser',
  'setUserDisabled',
  'deleteUser',
  'addKey',
  'setKeyDisabled',
  'revokeKey',
  'setRequestLimit',
  'createGroup',
  'changeGroup',
  'deleteGroup',
  'putRole',
  'deleteRole',
  'putAlertTarget',
  'removeAlertTarget',
  ...clusterCallNames,
] as const
export type BatchCallName = (typeof batchCallNames)[number]
