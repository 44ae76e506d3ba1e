/** `holdfast migrate` from SeaweedFS and Garage into a cluster without security, and from MinIO into a `server`. */

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { CreateBucketCommand, DeleteObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { boto3, MigrationSite } from '../../support/peers/migration.ts'
import { type Peer, startGarage, startMinio, startSeaweedfs } from '../../support/peers/peers.ts'
import { spawnCli } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

const peers = [
  { name: 'Garage', program: 'garage', start: startGarage },
  { name: 'SeaweedFS', program: 'weed', start: startSeaweedfs },
]

for (const { name, program, start } of peers) {
  requires(program, boto3).describe(`a migration from ${name}`, () => {
    let site: MigrationSite
    let peer: Peer

    before(async () => {
      site = new MigrationSite()
      mkdirSync(join(site.root, 'peer'))
      const starting = site.start(['--single', '--meta', '1', '--storage', '3'])
      peer = await start(join(site.root, 'peer'))
      await starting
    })

    after(async () => {
      await peer?.stop()
      await site.stop()
    })

    it('copies every object, catches up and finishes', async () => {
      const migrate = (line: string): Promise<string> => site.run(`migrate ${line}`, peer.environment)
      await site.boto('fill-plain', 'files', peer)
      expect(await migrate(`plan --from ${peer.origin}/files`)).to.include('11 versions')
      expect(await migrate(`start files --from ${peer.origin}/files --wait`)).to.include('11 copied')
      await peer.client.send(
        new PutObjectCommand({ Bucket: 'files', Key: 'z', Body: 'later', ContentType: 'text/plain' }),
      )
      await peer.client.send(new DeleteObjectCommand({ Bucket: 'files', Key: 'dir0' }))
      expect(await migrate('finish files')).to.include('files is equal to')
      expect(await site.boto('compare-objects', 'files', peer)).to.equal('10 equal\n')
    })

    it('leaves out no key when a page ends inside a directory', async () => {
      const keys = [...Array.from({ length: 1010 }, (_, at) => `dir/${at}`), 'dir-2/file', 'dir.txt']
      await peer.client.send(new CreateBucketCommand({ Bucket: 'paged' }))
      for (let at = 0; at < keys.length; at += 16) {
        const puts = keys
          .slice(at, at + 16)
          .map((Key) => new PutObjectCommand({ Bucket: 'paged', Key, Body: new Uint8Array(0) }))
        await Promise.all(puts.map((put) => peer.client.send(put)))
      }
      await site.run(`migrate start paged --from ${peer.origin}/paged --wait`, peer.environment)
      expect(await site.run('ls paged'))
        .to.include('dir-2/')
        .and.include('dir.txt')
    })
  })
}

requires('minio').describe('a migration into a server', () => {
  const machine = testMachines()

  it('needs no further process, and can be cancelled', async () => {
    const server = machine('a')
    mkdirSync(machine.path('minio'), { recursive: true })
    const minio = await startMinio(machine.path('minio'))
    const run = async (line: string): Promise<string> => {
      const words = [...line.split(' '), '--dir', server.dir]
      const { code, stdout, stderr } = await spawnCli(words, { env: minio.environment }).ended
      expect(code, stderr).to.equal(0)
      return stdout
    }
    try {
      await server.start(['--init', '--single'])
      await minio.client.send(new CreateBucketCommand({ Bucket: 'old' }))
      await minio.client.send(new PutObjectCommand({ Bucket: 'old', Key: 'file', Body: 'text' }))
      await run(`migrate start new --from ${minio.origin}/old --wait`)
      expect(JSON.parse(await run('migrate status new --json'))).to.deep.include({
        state: 'idle',
        copied: { versions: 1, bytes: 4 },
      })
      await run('migrate cancel new')
      expect(await run('cat new/file')).to.equal('text')
      await run('rm new/file')
    } finally {
      await minio.stop()
    }
  })
})
