/** The checks after the load of a soak has stopped. Each rejects, or adds findings to the journal and the models. */

import { isDeepStrictEqual } from 'node:util'
import type { ErasureStatus } from '../../src/sdk/api/erasure-types.ts'
import type { Fsck } from '../../src/sdk/api/maintenance-types.ts'
import { isHealthy, isHealthyUnderLoad, keptForPutsBytes } from './checks/health.ts'
import { type CheckedBucket, openUploads } from './load/buckets.ts'
import type { Gateway } from './load/gateway.ts'
import { coldCodedBytes } from './load/s3-load.ts'
import { eventually, type Server, type Sites } from './sites.ts'

/** The share of the disks' replicas that fsck may leave unread, because failed puts wrote them and they have no record. */
const strayShareMax = 0.02

/** Waits until the rules have removed all that they must. The models notice if they remove more. */
export function checkLifecycle(sites: Sites, gateway: Gateway, buckets: readonly CheckedBucket[]): Promise<void> {
  return eventually('the lifecycle rules have run', sites.signal, async () => {
    for (const bucket of buckets) await bucket.list(gateway, '')
    const [left, uploads] = [buckets.flatMap(({ model }) => model.expiring), await openUploads(gateway)]
    if (left.length + uploads > 0) throw new Error(`${uploads} uploads and ${left.length} keys are left: ${left[0]}`)
    const idle = buckets.find(({ model }) => model.expired === 0)
    if (idle !== undefined) throw new Error(`nothing expired in the bucket ${idle.name}`)
  })
}

/** Waits until both sites list the same versions, and then reads every byte at both. */
export async function checkCopies(sites: Sites, first: Gateway, second: Gateway, bucket: CheckedBucket): Promise<void> {
  const listing = await eventually(`the second site has the bucket ${bucket.name}`, sites.signal, async () => {
    const [source, copy] = [await bucket.list(first, ''), await second.list(bucket.name, '')]
    const keys = [...new Set([...source.keys(), ...copy.keys()])]
    const differing = keys.filter((key) => !isDeepStrictEqual(source.get(key), copy.get(key)))
    if (differing.length > 0) throw new Error(`${differing.length} keys differ: ${differing.slice(0, 5).join(', ')}`)
    return source
  })
  for (const [key, versions] of listing) {
    for (const version of versions)
      await Promise.all([first, second].map((gateway) => bucket.getVersion(gateway, key, version)))
  }
}

/** Compares the listing with the model, and reads every byte. */
export async function checkBucket(gateway: Gateway, bucket: CheckedBucket): Promise<void> {
  for (const [key, versions] of await bucket.list(gateway, ''))
    for (const version of versions) await bucket.getVersion(gateway, key, version)
}

export function checkCoded(sites: Sites): Promise<void> {
  return eventually('all large objects are coded', sites.signal, async () => {
    const status = await sites.report<ErasureStatus>('erasure status')
    if (status.codedBytes < coldCodedBytes || status.pendingBytes > 0) throw new Error(JSON.stringify(status))
  })
}

/** Follows the status's advice for a move that waits for free space. `checkCluster` then accepts no such move. */
export async function makeRoomForMoves(sites: Sites): Promise<void> {
  if (isHealthy(await sites.untilHealthy(sites.servers, isHealthyUnderLoad))) return
  for (const server of sites.servers) await server.growDisks((2 * keptForPutsBytes) / 2 ** 20)
}

export async function checkCluster(sites: Sites, servers: readonly Server[]): Promise<void> {
  await sites.untilHealthy(servers)
  const report = await sites.report<Fsck>('fsck --deep --timeout 120s', servers)
  const { verdict, chunks, copiesRead, copiesUnread } = report
  // What undo keeps gives up spare replicas on these small disks, so only the disks know how many there are.
  const status = await sites.status(servers)
  const held = status.nodes.flatMap(({ disks }) => disks).reduce((sum, disk) => sum + disk.chunks, 0)
  const unreferenced = Math.max(0, status.chunks.total - chunks) * servers.length
  const leastCopies = Math.max(chunks, (1 - strayShareMax) * held - unreferenced)
  if (verdict !== 'whole' || chunks === 0 || copiesUnread > 0 || copiesRead < leastCopies)
    throw new Error(`fsck at ${servers[0]?.machine.name}: the disks hold ${held} replicas: ${JSON.stringify(report)}`)
}
