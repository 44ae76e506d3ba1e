/**
 * Names of the identity files of data directories. Each kind of node rejects a directory with the other kind's file.
 * Otherwise an operator who empties a meta directory could delete chunks.
 */

export const metaIdentityName = 'raft-identity'
export const diskIdentityName = 'identity'
/** A disk that belongs to a cluster has its identity twice. */
export const diskIdentityCopyName = 'identity.copy'
