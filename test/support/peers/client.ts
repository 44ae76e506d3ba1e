/** Holdfast's own S3 client, with the real drivers. */

import { openHttpClient } from '../../../src/drivers/http/http-client.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import type { S3Env } from '../../../src/replication/s3/connection.ts'

export const s3Env: S3Env = {
  clock: createNodeClock(),
  entropy: createNodeEntropy(),
  crypto: nodeCrypto,
  openHttp: openHttpClient,
}

export async function collected<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}
