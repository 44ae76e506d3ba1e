/**
 * SeaweedFS with a master, three volume servers, three copies, a filer and an S3 gateway. A path rule asks for fsync,
 * but version 4.18 does not sync an S3 put.
 */

import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Daemons, fetchText, freePorts, loopback } from './daemons.ts'
import type { S3Store } from './s3-store.ts'

const volumeServers = ['volume1', 'volume2', 'volume3']
const threeCopies = '002'
/** A new master waits for 15 s before it creates more than one volume. Concurrent puts fail meanwhile. */
const settleMs = 17_000

export async function startSeaweedfs(directory: string): Promise<S3Store> {
  const key = { accessKeyId: 'bench', secretAccessKey: randomBytes(16).toString('hex') }
  const daemons = new Daemons(directory)
  const ports = await freePorts(2 * (volumeServers.length + 3))
  const dataDirectories: string[] = []
  const dataOf = (name: string): string => {
    const path = join(directory, name)
    mkdirSync(path)
    dataDirectories.push(path)
    return path
  }
  /** `address` is SeaweedFS's notation for both ports of a server. */
  const start = (name: string, role: string, flags: Record<string, string>): { http: string; address: string } => {
    const [port, grpc] = ports.splice(0, 2)
    const all = { ...(role !== 's3' && { ip: loopback }), 'ip.bind': loopback, port, 'port.grpc': grpc, ...flags }
    daemons.start(name, 'weed', ['-logtostderr', role, ...Object.entries(all).map(([flag, to]) => `-${flag}=${to}`)])
    return { http: `${loopback}:${port}`, address: `${loopback}:${port}.${grpc}` }
  }

  const master = start('master', 'master', {
    mdir: dataOf('master'),
    peers: 'none',
    telemetry: 'false',
    defaultReplication: threeCopies,
    volumeSizeLimitMB: '4096',
  })
  await daemons.until('the master answers', () => fetchText(`http://${master.http}/cluster/status`))
  for (const name of volumeServers) {
    start(name, 'volume', { dir: dataOf(name), max: '200', master: master.address, dataCenter: 'dc', rack: 'rack' })
  }
  const filer = start('filer', 'filer', {
    master: master.address,
    defaultStoreDir: dataOf('filer'),
    localSocket: 'filer.sock',
  })
  await daemons.until('the volume servers have joined', async () => {
    const topology = await fetchText(`http://${master.http}/dir/status`)
    return topology.match(/"Url"/g)?.length === volumeServers.length
  })
  await daemons.until('the filer answers', () => fetchText(`http://${filer.http}/`))
  await daemons.until('the path rule is stored', async () => {
    const rule = `fs.configure -locationPrefix=/buckets/ -replication=${threeCopies} -fsync -apply\n`
    await daemons.run('weed', ['-logtostderr', 'shell', `-master=${master.address}`, `-filer=${filer.address}`], rule)
    return /"fsync":\s*true/.test(await fetchText(`http://${filer.http}/etc/seaweedfs/filer.conf`))
  })

  const config = join(directory, 'identities.json')
  const credentials = [{ accessKey: key.accessKeyId, secretKey: key.secretAccessKey }]
  writeFileSync(config, JSON.stringify({ identities: [{ name: 'bench', credentials, actions: ['Admin'] }] }))
  const s3 = start('s3', 's3', { filer: filer.address, config, localSocket: 's3.sock', 'port.iceberg': '0' })
  await daemons.until('the gateway answers', () => fetchText(`http://${s3.http}/status`))
  return { ...key, endpoints: [s3.http], pids: daemons.pids, dataDirectories, settleMs, stop: () => daemons.stop() }
}
