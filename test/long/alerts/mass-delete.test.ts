/** A server with default settings tells a receiver which key has emptied a bucket, and the command in that message works. */

import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { NewKey } from '../../../src/sdk/api/access-types.ts'
import { httpReceiver } from '../../support/alerts/receivers.ts'
import { until } from '../../support/processes.ts'
import { type RawRequest, sendRaw, signedHeaders } from '../../support/s3/requests.ts'
import { testMachines } from '../../support/server/machines.ts'

const keys = Array.from({ length: 200 }, (_, at) => `key-${at}`)
const buckets = ['deleted', 'overwritten', 'copied', 'uploaded', 'native']

describe('real processes: the alert about a mass delete', () => {
  const machine = testMachines()
  const http = httpReceiver()
  const ok = (args: string) => machine('a').ok(args)
  let app: NewKey

  async function asApp(request: RawRequest): Promise<string> {
    const { s3, security } = machine('a').file
    const headers = await signedHeaders(s3!.endpoint, app, request)
    const { status, text } = await sendRaw(s3!.endpoint, { ...request, headers }, readFileSync(security!.ca, 'utf8'))
    expect(status, text).to.be.below(300)
    return text
  }

  async function upload(path: string): Promise<void> {
    const id = /<UploadId>(.*?)</.exec(await asApp({ method: 'POST', path: `${path}?uploads=` }))![1]
    await asApp({ method: 'PUT', path: `${path}?partNumber=1&uploadId=${id}`, body: 'a' })
    const part = '<Part><PartNumber>1</PartNumber><ETag>0cc175b9c0f1b6a831c399e269772661</ETag></Part>'
    const body = `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`
    await asApp({ method: 'POST', path: `${path}?uploadId=${id}`, body })
  }

  function delivered(bucket: string): string[] {
    const lines = http.bodies('/hook').flatMap((body) => (JSON.parse(body).text as string).split('\n'))
    return lines.filter((line) => line.includes(`bucket ${bucket},`))
  }

  before(async () => {
    await machine('a').start(['--init', '--single'])
    writeFileSync(machine.path('hook'), http.url('/hook'))
    await ok(`alert add hook --url-file ${machine.path('hook')}`)
    await machine('a').withStore(async (store) => {
      app = await store.access.users.add('app')
      await store.access.policies.attach('readwrite', 'app')
      for (const bucket of buckets) {
        await store.buckets.create(bucket)
        await Promise.all(keys.map((key) => store.put(bucket, key, Buffer.from(key))))
      }
      const signer = { accessKeyId: app.accessKeyId, user: 'app' }
      await store.remove(
        'native',
        keys.map((key) => ({ key })),
        { signer },
      )
    })
    await ok('rb native')
    for (const key of keys.slice(0, 120)) {
      await Promise.all([
        asApp({ method: 'DELETE', path: `/deleted/${key}` }),
        asApp({ method: 'PUT', path: `/overwritten/${key}`, body: 'wrong' }),
        asApp({ method: 'PUT', path: `/copied/${key}`, headers: { 'x-amz-copy-source': '/copied/key-199' } }),
        upload(`/uploaded/${key}`),
      ])
    }
    await until('the messages arrive', () => buckets.every((bucket) => delivered(bucket).length > 0), 90_000)
  })

  it('names the key of each kind of S3 write, and a native client cannot blame another', () => {
    for (const bucket of buckets.slice(0, -1))
      expect(delivered(bucket)[0]).to.include(`access key "${app.accessKeyId}" of user "app"`)
    expect(delivered('native')[0]).to.match(/^access key "\w+" of user "admin" deleted most of the removed bucket/)
  })

  it('leaves the cluster healthy, and shows no names to a monitor', async () => {
    expect(await ok('status')).to.include(app.accessKeyId)
    const credentials = await machine('a').withStore(({ access }) => access.users.add('watcher'))
    await machine('a').withStore(({ access }) => access.policies.attach('monitor', 'watcher'))
    const store = await connect({ dir: machine('a').dir, credentials })
    const { verdict, notices } = await store.admin.status()
    await store.close()
    expect(verdict).to.equal('healthy')
    expect(JSON.stringify(notices)).to.include('MASS_DELETE').and.not.include(app.accessKeyId).and.not.include('copied')
  })

  it('has a command that prints a plan, and with --yes brings everything back and ends the notice', async () => {
    for (const bucket of buckets) {
      const command = /`holdfast (.*)`/.exec(delivered(bucket)[0]!)![1]!
      const read = async (key: string) => (await machine('a').s3('GET', `/${bucket}/${key}`)).text
      expect((await machine('a').cli(command)).stdout).to.match(/^(120|200) objects to restore/m)
      expect(await read('key-0')).not.to.equal('key-0')
      await ok(`${command} --yes`)
      for (const key of keys) expect(await read(key)).to.equal(key)
    }
    await until('the notices end', async () => !(await ok('status')).includes('MASS_DELETE'))
    expect(buckets.flatMap(delivered)).to.have.length(buckets.length)
  })
})
