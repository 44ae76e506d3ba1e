/** The stores of the footprint benchmark behind one interface: builds of Holdfast, and the S3 peers. */

import { randomBytes } from 'node:crypto'
import { connect, type Store } from '../../src/main/index.ts'
import { type BenchCluster, startCluster } from '../lib/processes.ts'
import { freePorts } from '../peers/daemons.ts'
import { type S3Peer, startPeer } from '../peers/s3-peers.ts'
import { bucketPath, Client, newObject } from '../s3/client.ts'
import { familyOf } from '../lib/usage.ts'

/** A started store with a bucket. */
export interface Running {
  put(bytes: number): Promise<void>
  /** The pids by group. `store` is the group that is compared. */
  groups(): Readonly<Record<string, readonly number[]>>
  /** How long after its start the store needs before it takes a large put. */
  readonly settleMs: number
}

export interface Subject {
  readonly name: string
  /** `layout` matters only to Holdfast: that of a plain `up`, or three storage nodes as the peers have. */
  start(directory: string, layout: 'default' | '3+3'): Promise<Running>
}

export function peerSubject(name: S3Peer): Subject {
  const start = async (directory: string): Promise<Running> => {
    const store = await startPeer(name, directory)
    const client = new Client(store)
    await client.call('PUT', bucketPath)
    const put = async (bytes: number): Promise<void> => {
      const { path, payload } = newObject('footprint', bytes, bytes)
      await client.connected(1, ([connection]) => connection!.put(path, payload))
    }
    return {
      put,
      groups: () => ({ store: Object.values(store.pids).flatMap(familyOf) }),
      settleMs: store.settleMs ?? 0,
    }
  }
  return { name, start }
}

/** Every process below `up` belongs to the store, except those of the gateway. */
function groupsOf({ file, process: up }: BenchCluster, isSingle: boolean): Record<string, readonly number[]> {
  const all = familyOf(up.pid as number)
  if (isSingle) return { store: all }
  const gateway = file.s3 === undefined ? [] : familyOf(file.s3.pid)
  const store = all.slice(1).filter((pid) => !gateway.includes(pid))
  return { store, ...(gateway.length > 0 && { gateway }), up: all.slice(0, 1) }
}

/** Closes the connection afterwards, so that no client keeps the cluster from being idle. */
export async function withStore(directory: string, work: (store: Store) => Promise<unknown>): Promise<void> {
  const store = await connect({ dir: directory })
  try {
    await work(store)
  } finally {
    await store.close()
  }
}

export const bucket = 'footprint'

/** `program` is the `holdfast` command of a built checkout. */
export function holdfastSubject(name: string, program: string, isSingle = false): Subject {
  const start: Subject['start'] = async (directory, layout) => {
    const [port] = await freePorts(1)
    const shape = isSingle ? ['--single'] : layout === '3+3' ? ['--storage', '3', '--zones', '3'] : []
    const cluster = await startCluster(directory, ['--port', `${port}`, ...shape], {}, program)
    await withStore(directory, (store) => store.buckets.create(bucket))
    const put = (bytes: number): Promise<void> =>
      withStore(directory, (store) => store.put(bucket, `${bytes}`, randomBytes(bytes)))
    return { put, groups: () => groupsOf(cluster, isSingle), settleMs: 0 }
  }
  return { name, start }
}
