/** `holdfast server` with default options, and the profiles of GCS, R2 and B2 behind a real HTTP port. */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pipeline } from 'node:stream/promises'
import { expect } from 'chai'
import { s3Env } from '../../../src/main/replicator/s3-env.ts'
import type { HttpRequest } from '../../../src/ports/http/client.ts'
import { MemoryS3 } from '../../../src/sim/s3/store.ts'
import { objectsOf } from '../../replication/offsite/round-trip.ts'
import { clouds, playCloud } from '../../support/clouds.ts'
import { collected } from '../../support/peers/client.ts'
import { spawnCli, until } from '../../support/processes.ts'
import { testMachines } from '../../support/server/machines.ts'

async function relay(s3: MemoryS3, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { method, url: target, headers } = request
  const sent = { method, origin: s3.origin, target, headers, body: await collected<Uint8Array>(request) } as HttpRequest
  const answer = await s3.openHttp({ stallMs: 0 }).send(sent, new AbortController().signal)
  await pipeline(answer.body, response.writeHead(answer.status, answer.headers))
}

describe('a server with the mock of a cloud service', () => {
  const machine = testMachines()

  for (const name of ['GCS', 'R2', 'B2'] as const) {
    it(`copies to ${name}, verifies and restores`, async () => {
      const [server, s3] = [machine(name.toLowerCase()), new MemoryS3(s3Env())]
      const far = s3.createBucket('far')
      playCloud(s3, far, clouds[name])
      const mock = createServer(
        (request, response) => void relay(s3, request, response).catch(() => response.destroy()),
      )
      await once(mock.listen(0, '127.0.0.1'), 'listening')
      const url = `http://127.0.0.1:${(mock.address() as AddressInfo).port}/far`
      const run = async (line: string): Promise<void> => {
        const env = {
          AWS_ACCESS_KEY_ID: s3.credentials.accessKeyId,
          AWS_SECRET_ACCESS_KEY: s3.credentials.secretAccessKey,
        }
        const { code, stdout, stderr } = await spawnCli([...line.split(' '), '--dir', server.dir], { env }).ended
        expect(code, `${line}: ${stdout}${stderr}`).to.equal(0)
      }
      try {
        await server.start(['--init', '--single'])
        await server.withStore(async (store) => {
          await store.buckets.create('photos', { config: { encryption: 'cluster' } })
          await store.put('photos', 'large', randomBytes(17 * 2 ** 20), { tags: { a: 'b' } })
          await store.put('photos', 'page ü', 'text', {
            headers: { 'content-encoding': 'gzip' },
            metadata: { note: 'grüße' },
          })
          await store.put('photos', 'dir/', '')
          await run(`replication add photos --to ${url}`)
          await until('the copies arrive', () => far.objects().length === 3)
          await run('replication verify photos')
          await run(`migrate start restored --from ${url} --wait`)
          await run('migrate finish restored')
          expect(await objectsOf(store, 'restored')).to.deep.equal(await objectsOf(store, 'photos'))
        })
      } finally {
        mock.close().closeAllConnections()
        await server.stop()
      }
    })
  }
})
