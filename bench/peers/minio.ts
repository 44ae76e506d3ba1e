/** MinIO as one process with four drives and erasure code 2+2. In a container it refuses several processes on loopback. */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import type { Credentials } from '../../src/model/access/security.ts'
import { Daemons, fetchText, freePorts, loopback } from './daemons.ts'
import type { S3Store } from './s3-store.ts'

export function minioEnv(key: Credentials): Record<string, string> {
  return {
    MINIO_ROOT_USER: key.accessKeyId,
    MINIO_ROOT_PASSWORD: key.secretAccessKey,
    MINIO_STORAGE_CLASS_STANDARD: 'EC:2',
    MINIO_UPDATE: 'off',
    MINIO_CALLHOME_ENABLE: 'off',
    MINIO_BROWSER: 'off',
    // Without this, MinIO refuses drives on the root filesystem.
    MINIO_CI_CD: '1',
  }
}

/** One drive stores no parity. */
export async function startMinio(directory: string, drives: 1 | 4 = 4): Promise<S3Store> {
  const key = { accessKeyId: 'bench', secretAccessKey: randomBytes(16).toString('hex') }
  const daemons = new Daemons(directory, {
    ...minioEnv(key),
    ...(drives === 1 && { MINIO_STORAGE_CLASS_STANDARD: 'EC:0' }),
  })
  const [port] = await freePorts(1)
  const endpoint = `${loopback}:${port}`
  const paths = join(directory, drives === 1 ? 'drive1' : 'drive{1...4}')
  daemons.start('minio', 'minio', ['server', '--quiet', '--address', endpoint, paths])
  await daemons.until('MinIO has a write quorum', () => fetchText(`http://${endpoint}/minio/health/cluster`))
  const dataDirectories = [1, 2, 3, 4].slice(0, drives).map((drive) => join(directory, `drive${drive}`))
  return { ...key, endpoints: [endpoint], pids: daemons.pids, dataDirectories, stop: () => daemons.stop() }
}
