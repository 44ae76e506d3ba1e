/** `mc quota` and `mc admin info`. */

import { checkBucketName } from '../../model/names.ts'
import type { StatusNode } from '../../sdk/api/admin-types.ts'
import { statusOf } from '../../sdk/entries.ts'
import type { S3Response } from '../s3/call.ts'
import { jsonResponse, refuse } from './errors.ts'
import { Fields } from './fields.ts'
import type { AdminRequest, Routes } from './request.ts'

async function quotaOf(request: AdminRequest): Promise<{ bucket: string; bytesMax: number; objectsMax: number }> {
  const bucket = request.parameter('bucket')
  // An empty name would select the quota of the whole cluster.
  checkBucketName(bucket)
  await request.call.bucket(bucket)
  const { quotas } = await request.cluster.call('listQuotas', {})
  const { bytesMax = 0, objectsMax = 0 } = quotas.find((one) => one.bucket === bucket) ?? {}
  return { bucket, bytesMax, objectsMax }
}

/** It keeps a limit on the number of objects, which MinIO lacks. */
async function setQuota(request: AdminRequest): Promise<undefined> {
  const fields = new Fields(request.body)
  const bytesMax = fields.count('size') || fields.count('quota')
  if (fields.count('rate') + fields.count('requests') > 0 || !['', 'hard'].includes(fields.text('quotatype')))
    refuse('NotImplemented', 'Holdfast has only hard quotas on the size. See "holdfast help usage" for request limits.')
  await request.cluster.call('setQuota', { ...(await quotaOf(request)), bytesMax })
}

async function describeQuota(request: AdminRequest): Promise<S3Response> {
  const { bytesMax } = await quotaOf(request)
  return jsonResponse({
    quota: bytesMax,
    size: bytesMax,
    rate: 0,
    requests: 0,
    ...(bytesMax > 0 && { quotatype: 'hard' }),
  })
}

function isUp({ health }: StatusNode): boolean {
  return health === 'up'
}

function drivesOf(node: StatusNode): { readonly state: string }[] {
  const place = { pool_index: 0, set_index: 0 }
  return [
    ...node.disks.map(({ id, path, state, capacityBytes, usedBytes }) => ({
      ...place,
      endpoint: path,
      path,
      uuid: id,
      state: !isUp(node) ? 'offline' : state === 'ok' ? 'ok' : 'faulty',
      totalspace: capacityBytes,
      usedspace: usedBytes,
      availspace: Math.max(0, capacityBytes - usedBytes),
    })),
    ...node.faults
      .filter((fault) => !node.disks.some(({ path }) => path === fault.path))
      .map(({ path }) => ({ ...place, endpoint: path, path, state: 'faulty' })),
  ]
}

/** A server is a machine with disks. MinIO's parity is the number of disks that may fail. */
async function describeCluster({ cluster, call }: AdminRequest): Promise<S3Response> {
  const status = statusOf(await cluster.call('status', {}))
  const machineOf = ({ machine, id }: StatusNode): string => machine || id
  const machines = [...new Set(status.nodes.map(machineOf))].map((endpoint) => {
    const nodes = status.nodes.filter((node) => machineOf(node) === endpoint)
    return { endpoint, state: nodes.some(isUp) ? 'online' : 'offline', drives: nodes.flatMap(drivesOf) }
  })
  const network = Object.fromEntries(machines.map(({ endpoint, state }) => [endpoint, state]))
  const drives = machines.flatMap((machine) => machine.drives)
  const onlineDisks = drives.filter(({ state }) => state === 'ok').length
  const { buckets } = await cluster.call('listBuckets', {})
  return jsonResponse({
    mode: 'online',
    region: call.region,
    deploymentID: status.clusterId,
    buckets: { count: buckets.length },
    objects: { count: status.objects },
    usage: { size: status.bytes },
    backend: {
      backendType: 'Erasure',
      onlineDisks,
      offlineDisks: drives.length - onlineDisks,
      standardSCParity: status.tolerance?.data.disks ?? 0,
    },
    servers: machines.map((machine) => ({ ...machine, version: 'Holdfast', network, poolNumber: 1 })),
  })
}

export const spaceRoutes: Routes = {
  'PUT set-bucket-quota': {
    name: 'PutBucketQuotaConfig',
    needs: ['holdfast:Quotas'],
    attempt: (request) => ({ setQuota: { bucket: request.parameter('bucket') } }),
    codes: { NOT_FOUND: 'NoSuchBucket' },
    run: setQuota,
  },
  'GET get-bucket-quota': {
    name: 'GetBucketQuotaConfig',
    needs: ['holdfast:Quotas'],
    attempt: () => ({ listQuotas: {} }),
    run: describeQuota,
  },
  'GET info': {
    name: 'ServerInfo',
    needs: ['holdfast:Monitor'],
    attempt: () => ({ status: {} }),
    run: describeCluster,
  },
}
