/** MinIO, SeaweedFS or Garage in the data benchmark, with the client of the S3 benchmark. */

import { parseLoop } from '../../src/cli/bench/shared.ts'
import { nowMs, pause } from '../lib/figures.ts'
import { ProcessWatch } from '../lib/watch.ts'
import { type S3Peer, startPeer } from '../peers/s3-peers.ts'
import { loopOver } from '../s3/cells.ts'
import { Client, newObject, type StoredObject } from '../s3/client.ts'
import type { Connection } from '../s3/connection.ts'
import { type BenchStore, type Figures, figuresOf, readSetSize, type Work } from './store.ts'

type Operation = (connection: Connection, number: number) => Promise<unknown>

export async function startS3Peer(name: S3Peer, directory: string): Promise<BenchStore> {
  const startMs = nowMs()
  const store = await startPeer(name, directory)
  await pause(Math.max(0, startMs + (store.settleMs ?? 0) - nowMs()))
  const client = new Client(store)
  await client.makeBucket()
  const readSets = new Map<number, StoredObject[]>()
  let putRuns = 0

  const operationOf = async ({ kind, bytes }: Work): Promise<Operation> => {
    if (kind === 'put') {
      const prefix = `put-${++putRuns}`
      return (connection, number) => {
        const { path, payload } = newObject(prefix, number, bytes)
        return connection.put(path, payload)
      }
    }
    const objects = readSets.get(bytes) ?? (await client.fill(`get-${bytes}`, readSetSize(bytes), bytes, 8))
    readSets.set(bytes, objects)
    return (connection, number) => {
      const { path, payload } = objects[number % objects.length] as StoredObject
      return connection.get(path, payload)
    }
  }

  const run = async (work: Work): Promise<Figures> => {
    const operation = await operationOf(work)
    // The loop warms up for as long as that of `holdfast bench` does.
    const loop = parseLoop({ parallel: `${work.inFlight}`, time: `${work.seconds}s` })
    const watch = new ProcessWatch({ [name]: Object.values(store.pids) })
    try {
      return figuresOf(work, await loopOver(client, { ...loop, bytes: work.bytes }, operation), watch)
    } finally {
      watch.stop()
    }
  }
  return { name, can: (work) => work.write === 'all', run }
}
