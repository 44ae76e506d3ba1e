/** The files with which `holdfast server` tracks the repair of a meta directory (docs/formats/raft.md). */

/** The log that replaces a damaged one. The node does not start beside it. */
export const newLogFile = 'raft-new-log'
/** The only member may have lost entries, and deletes are not held yet. The node does not start beside it. */
export const lossFile = 'raft-loss'
/** The state differs from that of the majority, so the member must be replaced. */
export const divergedFile = 'state-diverged'
/** A restore has overruled this witness. The node does not start beside it. */
export const overruledFile = 'raft-overruled'
