/** MinIO on a machine of the test's network. It ends with the machine. */

import { minioEnv } from '../../../bench/peers/minio.ts'
import type { Machine, Program } from '../endpoint/network.ts'
import type { Key } from '../endpoint/sdk-client.ts'

export interface OtherStore {
  readonly url: string
  readonly key: Key
  readonly program: Program
}

/** `address` is HOST:PORT. */
export async function startMinioOn(machine: Machine, address: string, directory: string): Promise<OtherStore> {
  const key = { accessKeyId: 'minio-root', secretAccessKey: `secret-${address.replace(/\W/g, '-')}` }
  const environment = { ...minioEnv(key), MINIO_STORAGE_CLASS_STANDARD: 'EC:0', HOME: '/run' }
  const variables = Object.entries(environment).map((pair) => pair.join('='))
  const program = machine.spawn(['env', ...variables, 'minio', 'server', '--address', address, directory])
  await machine.run(`curl -sSf --retry 60 --retry-connrefused --retry-delay 1 http://${address}/minio/health/cluster`)
  return { url: `http://${address}`, key, program }
}
