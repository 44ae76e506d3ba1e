/** Starts Ceph's S3 gateway on loopback, with one monitor and one OSD in memory. Guard its tests with `requires('radosgw')`. */

import { randomBytes, randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { machine } from 'node:os'
import { delimiter, join } from 'node:path'
import { Daemons, fetchText, freePorts, loopback } from '../../../bench/peers/daemons.ts'
import { type Peer, peerOf } from './peers.ts'

/** Each of Debian's packages may be unpacked instead of installed. */
function librariesOf(program: string): string {
  const programs = (process.env['PATH'] ?? '').split(delimiter).find((path) => existsSync(join(path, program)))
  return join(programs ?? '', `../lib/${machine()}-linux-gnu`)
}

function configuration(directory: string, monitorPort: number | undefined, endpoint: string): string {
  return `[global]
fsid = ${randomUUID()}
mon host = v2:${loopback}:${monitorPort}
public addr = ${loopback}
cluster addr = ${loopback}
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
plugin dir = ${librariesOf('radosgw-admin')}/ceph
erasure code dir = ${librariesOf('monmaptool')}/ceph/erasure-code
osd class dir = ${librariesOf('monmaptool')}/rados-classes
run dir = ${directory}
crash dir = ${directory}
keyring = ${directory}/keyring
admin socket =
log file =
mon cluster log to file = false
mon data = ${directory}/mon
mon data avail crit = 0
paxos propose interval = 0.01
paxos min wait = 0.01
osd data = ${directory}/osd
osd objectstore = memstore
osd pool default size = 1
osd pool default pg num = 1
osd pool default pg autoscale mode = off
rgw data = ${directory}
rgw frontends = beast endpoint=${endpoint}
rgw thread pool size = 16
[mon]
public addr = v2:${loopback}:${monitorPort}
`
}

export async function startRgw(directory: string): Promise<Peer> {
  const key = { accessKeyId: 'rgw-key', secretAccessKey: randomBytes(16).toString('hex') }
  const [monitorPort, port] = await freePorts(2)
  const [endpoint, file] = [`${loopback}:${port}`, join(directory, 'ceph.conf')]
  const daemons = new Daemons(directory, { CEPH_CONF: file, LD_LIBRARY_PATH: librariesOf('radosgw') })
  writeFileSync(file, configuration(directory, monitorPort, endpoint))
  for (const name of ['mon', 'osd']) mkdirSync(join(directory, name))
  await daemons.run('ceph-mon', ['--mkfs', '-i', 'a'])
  daemons.start('mon', 'ceph-mon', ['-f', '-i', 'a'])
  await daemons.run('ceph-osd', ['--mkfs', '-i', '0', '--no-mon-config'])
  daemons.start('osd', 'ceph-osd', ['-f', '-i', '0'])
  daemons.start('rgw', 'radosgw', ['-f'])
  await daemons.until('RGW answers', () => fetchText(`http://${endpoint}/`))
  const keys = ['--access-key', key.accessKeyId, '--secret', key.secretAccessKey]
  await daemons.run('radosgw-admin', ['user', 'create', '--uid', 'test', '--display-name', 'test', ...keys])
  return peerOf(endpoint, key, () => daemons.stop())
}
