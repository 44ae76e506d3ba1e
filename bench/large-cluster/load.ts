/** Real requests among the generated objects. Keys are random, so that they reach every table of the state. */

import { randomInt, randomUUID } from 'node:crypto'
import { bucket, generatedKey, generatedObject, objectBytes } from '../generator/plan.ts'
import { bucketPath, type Client } from '../s3/client.ts'
import type { Connection } from '../s3/connection.ts'
import { newPayload } from '../s3/payload.ts'
import type { Servers } from './servers.ts'

const inFlight = 64
const deletedAtOnce = 50

async function repeat(
  client: Client,
  count: number,
  request: (connection: Connection) => Promise<unknown>,
): Promise<void> {
  let left = count
  const work = async (connection: Connection): Promise<void> => {
    while (left-- > 0) await request(connection)
  }
  await client.connected(inFlight, (connections) => Promise.all(connections.map(work)))
}

/** Deletes take the odd objects and gets the even ones, so no list of deleted keys is needed. */
const randomEven = (objects: number): number => 2 * randomInt(Math.floor(objects / 2))

export function putObjects(client: Client, objects: number, count: number): Promise<void> {
  return repeat(client, count, (connection) =>
    connection.put(`${bucketPath}/${generatedKey(randomInt(objects))}-${randomUUID()}`, newPayload(objectBytes)),
  )
}

export function getObjects(client: Client, objects: number, count: number): Promise<void> {
  return repeat(client, count, (connection) => {
    const { path, payload } = generatedObject(randomEven(objects))
    return connection.get(path, payload)
  })
}

export async function deleteObjects({ store }: Servers, objects: number, count: number): Promise<void> {
  for (let left = count; left > 0; left -= deletedAtOnce) {
    const targets = Array.from({ length: Math.min(left, deletedAtOnce) }, () => ({
      key: generatedKey(randomEven(objects) + 1),
    }))
    for (const outcome of await store.remove(bucket, targets)) if (outcome instanceof Error) throw outcome
  }
}
