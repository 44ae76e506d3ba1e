/** Starts real S3 stores on loopback. Guard their tests with `requires('minio')`, `requires('weed')` or `requires('garage')`. */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { S3Client } from '@aws-sdk/client-s3'
import { Daemons, fetchText, freePorts, loopback } from '../../../bench/peers/daemons.ts'
import { startGarage as startGarageNodes } from '../../../bench/peers/garage.ts'
import { minioEnv } from '../../../bench/peers/minio.ts'
import { region, type S3Store } from '../../../bench/peers/s3-store.ts'
import { startSeaweedfs as startSeaweedfsServers } from '../../../bench/peers/seaweedfs.ts'
import type { Credentials } from '../../../src/model/access/security.ts'

export interface Peer {
  /** `http://127.0.0.1:PORT`. */
  readonly origin: string
  readonly credentials: Credentials
  /** The variables that give a command the key. */
  readonly environment: Readonly<Record<string, string>>
  /** The AWS SDK, to fill the store and to judge it. */
  readonly client: S3Client
  stop(): Promise<void>
}

export interface Minio extends Peer {
  kill(): Promise<void>
  /** Starts it again, on the same port and with the same data. */
  restart(): Promise<void>
}

export function peerOf(endpoint: string | undefined, key: Credentials, stop: () => Promise<void>): Peer {
  const origin = `http://${endpoint}`
  const credentials = { accessKeyId: key.accessKeyId, secretAccessKey: key.secretAccessKey }
  const client = new S3Client({
    endpoint: origin,
    region,
    // The SDK adds a property to the object that it is given.
    credentials: { ...credentials },
    forcePathStyle: true,
    defaultsMode: 'standard',
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  })
  const environment = {
    AWS_ACCESS_KEY_ID: key.accessKeyId,
    AWS_SECRET_ACCESS_KEY: key.secretAccessKey,
    AWS_EC2_METADATA_DISABLED: 'true',
  }
  const stopAll = (): Promise<void> => {
    client.destroy()
    return stop()
  }
  return { origin, credentials, environment, client, stop: stopAll }
}

/** Several drives form erasure sets of four. `encrypts` gives it a key for SSE-S3 and SSE-KMS; the key's name is `test-key`. */
export async function startMinio(
  directory: string,
  { encrypts = false, drives = 1, scansFast = false, origins = '', variables = {} } = {},
): Promise<Minio> {
  const key = { accessKeyId: 'minio-root', secretAccessKey: randomBytes(16).toString('hex') }
  const environment = {
    ...minioEnv(key),
    ...variables,
    ...(drives === 1 ? { MINIO_STORAGE_CLASS_STANDARD: 'EC:0' } : { MINIO_ERASURE_SET_DRIVE_COUNT: '4' }),
    ...(origins !== '' && { MINIO_API_CORS_ALLOW_ORIGIN: origins }),
    ...(scansFast && { MINIO_SCANNER_SPEED: 'fastest' }),
    ...(encrypts && { MINIO_KMS_SECRET_KEY: `test-key:${randomBytes(32).toString('base64')}` }),
  }
  const endpoint = `${loopback}:${(await freePorts(1))[0]}`
  const paths = join(directory, drives === 1 ? 'drive' : `drive{1...${drives}}`)
  let daemons: Daemons | undefined
  const kill = async (): Promise<void> => await daemons?.stop()
  const restart = async (): Promise<void> => {
    await kill()
    daemons = new Daemons(directory, environment)
    daemons.start('minio', 'minio', ['server', '--quiet', '--address', endpoint, paths])
    await daemons.until('MinIO has a write quorum', () => fetchText(`http://${endpoint}/minio/health/cluster`))
  }
  await restart()
  return { ...peerOf(endpoint, key, kill), kill, restart }
}

const fromStore = (store: S3Store): Peer => peerOf(store.endpoints[0], store, () => store.stop())

/** For its first 17 s it may answer concurrent puts with 500. */
export async function startSeaweedfs(directory: string): Promise<Peer> {
  return fromStore(await startSeaweedfsServers(directory))
}

/** It has no versioning, tags or locks. */
export async function startGarage(directory: string): Promise<Peer> {
  return fromStore(await startGarageNodes(directory, false))
}
