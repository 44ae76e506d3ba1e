/** Distributed MinIO on a rack: two drives on each server and erasure code 4+2, so it writes without one server. */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { Client } from '../../test/support/endpoint/client.ts'
import { gatewayAddress, ports, type Rack, servers } from '../../test/support/endpoint/cuts/rack.ts'
import type { RackStore } from '../../test/support/endpoint/cuts/rack-store.ts'
import { until } from '../../test/support/processes.ts'
import { minioEnv } from '../peers/minio.ts'

const readiness = { port: ports.s3, path: '/minio/health/cluster' }

export async function startMinioOnRack(rack: Rack, directory: string): Promise<RackStore> {
  const key = { accessKeyId: 'bench', secretAccessKey: randomBytes(16).toString('hex') }
  const env = Object.entries({ ...minioEnv(key), HOME: directory }).map(([name, value]) => `${name}=${value}`)
  const hosts = servers.map((server) => `${gatewayAddress(server)}:${ports.s3}`)
  const drives = hosts.flatMap((host, at) => ['a', 'b'].map((drive) => `http://${host}${join(directory, drive + at)}`))
  for (const server of servers) {
    const command = ['minio', 'server', '--quiet', '--address', hosts[server]!, ...drives]
    rack.at(gatewayAddress(server)).spawn(['env', ...env, ...command])
  }
  const waitFor = async (host: string): Promise<void> => {
    const client = new Client(rack.dialer, `http://${host}`)
    // With `maintenance`, a server answers 200 only if the other two can write without it.
    const request = { method: 'GET', path: `${readiness.path}?maintenance=true` }
    await until('MinIO has all its drives', async () => (await client.send(request)).status === 200)
    client.destroy()
  }
  const recovered = (): Promise<unknown> => Promise.all(hosts.map(waitFor))
  await recovered()
  return { key, readiness, elections: [], removals: [], recovered }
}
