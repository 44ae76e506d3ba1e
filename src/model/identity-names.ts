/**
 * The files that say whose a directory is. Each kind of node looks for the other's before it makes its data: who is told to
 * empty the directory of a meta node must not lose chunks by it.
 */

export const metaIdentityName = 'raft-identity'
export const diskIdentityName = 'identity'
