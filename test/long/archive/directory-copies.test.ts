/** rclone copies an archive between a directory and MinIO. rclone and qemu-img compare what each copy restores. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { pointsIn, restoreOn } from '../../support/archive/directory.ts'
import { ArchiveSite, archiveBucket } from '../../support/archive/site.ts'
import { content } from '../../support/content.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'
import { succeeds } from '../../support/server/restore.ts'

function remote(name: string, endpoint: string, id: string, secret: string): Record<string, string> {
  const fields = { TYPE: 's3', PROVIDER: 'Other', ENDPOINT: endpoint, ACCESS_KEY_ID: id, SECRET_ACCESS_KEY: secret }
  return Object.fromEntries(Object.entries(fields).map(([key, value]) => [`RCLONE_CONFIG_${name}_${key}`, value]))
}

requires('minio', 'rclone', 'qemu-img').describe('long: copies of an archive between a directory and a bucket', () => {
  const machine = testMachines()
  let site: ArchiveSite
  after(() => site?.peer.stop())

  async function rclone(on: TestMachine, ...args: string[]): Promise<void> {
    const [s3, key] = [on.file.s3!, site.peer.environment]
    const env = {
      AWS_EC2_METADATA_DISABLED: 'true',
      RCLONE_CONFIG: machine.path('rclone.conf'),
      ...remote('STORE', site.peer.origin, key['AWS_ACCESS_KEY_ID']!, key['AWS_SECRET_ACCESS_KEY']!),
      ...remote('CLUSTER', s3.endpoint, s3.accessKeyId, s3.secretAccessKey),
    }
    await succeeds(spawnProgram('rclone', ['--ca-cert', on.file.security!.ca, ...args], { env }).ended)
  }

  async function expectRestored(name: string, from: string): Promise<TestMachine> {
    const [spare, image] = [machine(name), machine.path(`${name}.raw`)]
    await restoreOn(spare, ['--from', from, '--master-key-file', site.keyFile], site.peer.environment)
    await rclone(spare, 'check', '--download', machine.path('files'), 'cluster:photos')
    await spare.ok(`volume export vm ${image}`)
    await succeeds(spawnProgram('qemu-img', ['compare', '-f', 'raw', '-F', 'raw', machine.path('vm.raw'), image]).ended)
    return spare
  }

  before(async () => {
    const original = machine('original')
    for (const name of ['minio', 'files', 'usb']) mkdirSync(machine.path(name))
    site = new ArchiveSite(await startMinio(machine.path('minio')), machine.path('master.key'))
    for (let at = 0; at < 20; at++)
      writeFileSync(join(machine.path('files'), `file-${at}`), content(at, at ** 3 * 1000))
    writeFileSync(machine.path('vm.raw'), content(99, 8 * 2 ** 20))
    await original.start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' })
    await rclone(original, 'copy', machine.path('files'), 'cluster:photos')
    await original.ok(`volume import ${machine.path('vm.raw')} vm`)
    await site.add(original, '--keep 9d')
    await original.ok(`archive add --name usb --to ${machine.path('usb')} --shared-filesystem --keep 5d`)
    for (const name of ['main', 'usb']) await original.ok(`archive run --name ${name} --wait`)
    for (const name of ['main', 'usb']) await original.ok(`archive pause --name ${name}`)
    await rclone(original, 'copy', machine.path('usb'), 'store:of-usb')
    await rclone(original, 'copy', `store:${archiveBucket}`, machine.path('of-bucket'))
    await original.stop()
  })

  it('restores the copy of a directory from MinIO', async () => {
    await (await expectRestored('one', `${site.peer.origin}/of-usb`)).stop()
  })

  it('restores the copy of a bucket from a directory, which has no marker', async () => {
    const copy = machine.path('of-bucket')
    const { points } = await pointsIn(copy, site.keyFile)
    expect(points.at(-1)?.state).to.equal('complete')
    const spare = await expectRestored('two', copy)
    await spare.ok('archive get latest photos --name source --into back')
    await rclone(spare, 'check', '--download', machine.path('files'), 'cluster:back')
  })
})
