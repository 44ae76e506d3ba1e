/** One machine of a cluster of `holdfast server`. */

import { join } from 'node:path'
import { readClusterFile } from '../../src/main/local/cluster-file.ts'
import { Daemons } from '../peers/daemons.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { binPath, stopAtEnd } from './processes.ts'

export type Started = Pick<S3Store, 'endpoints' | 'accessKeyId' | 'secretAccessKey' | 'pids'>

/** Joins a witness as machine `number`, and resolves to the pid of its supervisor when it is a member. */
export async function startWitness(
  root: string,
  number: number,
  port: number,
  joining: readonly string[],
): Promise<number> {
  const [daemons, dir] = [new Daemons(root, {}), join(root, 'witness')]
  const place = ['--data', dir, '--machine', 'witness', '--listen', `127.0.46.${number}`, '--port', String(port)]
  stopAtEnd(() => daemons.stop('SIGTERM'))
  daemons.start('witness', binPath, ['server', ...place, ...joining])
  return await daemons.until('the witness is a member', async () => {
    const file = readClusterFile(dir)
    return (file?.witness?.state === 'member' && file.pid) || false
  })
}

/** Starts machine `number` on a loopback address of its own, and waits until it is ready. */
export async function startMachine(
  root: string,
  number: number,
  port: number,
  flags: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<Started> {
  const [name, host] = [`m${number}`, `127.0.46.${number}`]
  const [daemons, dir] = [new Daemons(root, env), join(root, name)]
  const place = ['--data', dir, '--machine', name, '--listen', host, '--port', String(port), '--s3-tls', 'off']
  stopAtEnd(() => daemons.stop('SIGTERM'))
  daemons.start(name, binPath, ['server', ...place, ...flags])
  const s3 = await daemons.until(`${name} is ready`, async () => readClusterFile(dir)?.s3 ?? false)
  return { ...s3, endpoints: [new URL(s3.endpoint).host], pids: daemons.pids }
}
