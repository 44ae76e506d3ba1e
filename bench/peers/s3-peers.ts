/** The S3 stores that Holdfast is compared with, by name. */

import { say } from '../lib/figures.ts'
import { isOnPath } from './daemons.ts'
import { startGarage } from './garage.ts'
import { startMinio } from './minio.ts'
import type { S3Store } from './s3-store.ts'
import { startSeaweedfs } from './seaweedfs.ts'

export const s3Peers = ['minio', 'seaweedfs', 'garage'] as const
export type S3Peer = (typeof s3Peers)[number]

const peers = {
  minio: { program: 'minio', start: startMinio },
  seaweedfs: { program: 'weed', start: startSeaweedfs },
  garage: { program: 'garage', start: startGarage },
}

/** Reports a peer that is missing. */
export function isInstalled(peer: S3Peer): boolean {
  const { program } = peers[peer]
  if (isOnPath(program)) return true
  say(`${peer} is skipped: there is no "${program}" on the path`)
  return false
}

export function startPeer(peer: S3Peer, directory: string): Promise<S3Store> {
  return peers[peer].start(directory)
}
