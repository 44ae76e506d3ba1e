/** Versions, bucket settings and links, in the CLI and in the console, on a real cluster with a gateway. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { expect } from 'chai'
import type { Surroundings } from '../../../src/cli/context.ts'
import type { SharedLink, VersionsPage } from '../../../src/console/protocol.ts'
import { addShareCommand } from '../../../src/main/commands/share-command.ts'
import { openStore } from '../../../src/main/open-store.ts'
import type { WebDownload, WebPage } from '../../../src/ports/web.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'
import { LoginKit } from '../../support/console.ts'
import { useGateway } from '../../support/s3/gateway.ts'

describe('versions, bucket settings and links', () => {
  const kit = useGateway()
  const run = (line: string, more: Partial<Surroundings> = {}): Promise<Said> =>
    runHoldfast(
      line.split(' '),
      { connect: () => openStore({ meta: [kit.cluster.meta] }, { sessions: false }), ...more },
      addShareCommand,
    )
  const ok = async (line: string, more?: Partial<Surroundings>): Promise<string> => {
    const { code, out, err } = await run(line, more)
    expect(code, `${line}: ${err}`).to.equal(0)
    return out
  }
  const fails = async (line: string, code: number, message: string, more?: Partial<Surroundings>): Promise<void> => {
    const said = await run(line, more)
    expect(said.code, `${line}: ${said.err}`).to.equal(code)
    expect(said.err, line).to.include(message)
  }
  const input = (content: string): Partial<Surroundings> => ({ stdin: Readable.from([content]) })
  /** A versioned bucket in which the key `a` had the contents "one" and "two". */
  const versioned = async (): Promise<{ bucket: string; one: string; two: string }> => {
    const bucket = await kit.bucket()
    await ok(`bucket versioning ${bucket} on`)
    const put = async (content: string): Promise<string> => (await kit.store.put(bucket, 'a', content)).versionId!
    return { bucket, one: await put('one'), two: await put('two') }
  }

  it('lists, reads, reverts and removes versions', async () => {
    const { bucket, one, two } = await versioned()
    await kit.store.put(bucket, '0/b', 'b')
    await ok(`rm ${bucket}/a`)
    expect(await ok(`ls --versions ${bucket}`)).to.match(
      new RegExp(`^ +0/\n +deleted .* latest  a\n.* ${two} +a\n.* ${one} +a\n$`),
    )
    expect(await ok(`cat ${bucket}/a --version-id ${one}`)).to.equal('one')
    expect(await ok(`get ${bucket}/a - --version-id ${two}`)).to.equal('two')
    expect(await ok(`stat ${bucket}/a --version-id ${one}`)).to.include(one)
    await ok(`revert ${bucket}/a --version-id ${one}`)
    expect(await ok(`cat ${bucket}/a`)).to.equal('one')
    await ok(`rm ${bucket}/a --version-id ${two} --dry-run`)
    await ok(`rm ${bucket}/a --version-id ${two}`)
    await fails(`rm ${bucket}/a --version-id ${two}`, 3, two)
    await fails(`rm ${bucket}/a --version-id=`, 2, 'ls --versions')
    await fails(`rm -r ${bucket}/a --version-id ${one}`, 2, 'cannot be used with')
    await ok(`rm -r ${bucket} --yes`)
    await fails(`rb ${bucket} --dry-run`, 4, '--versions')
    await fails(`rb ${bucket}`, 4, '--versions')
    const left = JSON.parse(await ok(`ls -r --versions ${bucket} --json`)) as { key: string; versionId: string }[]
    for (const { key, versionId } of left) await ok(`rm ${bucket}/${key} --version-id ${versionId}`)
    await ok(`rb ${bucket}`)
  })

  it('shows and sets encryption, lock, lifecycle and policy', async () => {
    const bucket = await kit.bucket()
    await ok(`bucket encryption ${bucket} on`)
    await fails(`bucket lock ${bucket} --mode GOVERNANCE --days 1`, 4, '--yes')
    await fails(`bucket lock ${bucket} --days 1 --yes`, 2, '--mode')
    await ok(`bucket lock ${bucket} --mode GOVERNANCE --days 1 --yes`)
    const rules = [{ id: 'logs', enabled: true, filter: { prefix: 'logs/' }, expireDays: 30 }]
    await fails(`bucket lifecycle ${bucket} -`, 2, 'JSON list', input('null'))
    await ok(`bucket lifecycle ${bucket} -`, input(JSON.stringify(rules)))
    expect(JSON.parse(await ok(`bucket lifecycle ${bucket}`))).to.deep.equal(rules)
    const Statement = [
      { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${bucket}/*` },
    ]
    await ok(`bucket policy ${bucket} -`, input(JSON.stringify({ Version: '2012-10-17', Statement })))
    expect(await ok(`bucket show ${bucket}`)).to.match(
      /versioning +on\nencryption +on\n.*GOVERNANCE for 1 day.*\n.*logs: prefix logs\/: expire after 30 days\nidle uploads +aborted after 7 days.*\npolicy +set/,
    )
    await ok(`bucket policy ${bucket} --remove`)
    await fails(`bucket policy ${bucket}`, 3, 'has no bucket policy')
    await ok(`put - ${bucket}/a`, input('secret'))
    const { versionId, encryption } = await kit.store.head(bucket, 'a')
    expect([encryption, await ok(`cat ${bucket}/a`)]).to.deep.equal(['cluster', 'secret'])
    await fails(`rm ${bucket}/a --version-id ${versionId}`, 4, '')
    await ok(`rm ${bucket}/a --version-id ${versionId} --bypass-governance`)
  })

  it('takes lifecycle and CORS rules in the JSON of awscli', async () => {
    const bucket = await kit.bucket()
    const Rules = [{ ID: 'logs', Status: 'Enabled', Filter: { Prefix: 'logs/' }, Expiration: { Days: 30 } }]
    expect(await ok(`bucket lifecycle ${bucket} -`, input(JSON.stringify({ Rules })))).to.include(
      'prefix logs/: expire',
    )
    const cors = { CORSRules: [{ AllowedOrigins: ['*'], AllowedMethods: ['GET'], ExposeHeaders: ['ETag'] }] }
    expect(await ok(`bucket cors ${bucket} -`, input(JSON.stringify(cors)))).to.match(/CORS +GET from \*/)
    await fails(`bucket cors ${bucket} file://missing.json`, 1, 'read "missing.json"')
    await fails(`bucket cors ${bucket} -`, 2, 'standard input, line 2', input('{\n,}'))
    expect(JSON.parse(await ok(`bucket cors ${bucket}`))).to.deep.equal(cors)
    await ok(`bucket cors ${bucket} --remove`)
    await fails(`bucket cors ${bucket}`, 3, 'has no CORS configuration')
  })

  it('warns of what a bucket policy names and Holdfast lacks', async () => {
    const bucket = await kit.bucket()
    const Statement = { Effect: 'Allow', Principal: '*', Action: 's3:HeadBucket', Resource: `arn:aws:s3:::${bucket}` }
    const { code, err } = await run(`bucket policy ${bucket} -`, input(JSON.stringify({ Statement })))
    expect(code, err).to.equal(0)
    expect(err).to.include('Holdfast has no action "s3:HeadBucket", so it grants nothing')
  })

  it('moves a plain object into a bucket with default encryption', async () => {
    const [plain, encrypted] = [await kit.bucket(), await kit.bucket()]
    await ok(`bucket encryption ${encrypted} on`)
    await kit.store.put(plain, 'a', 'secret')
    await ok(`mv ${plain}/a ${encrypted}/a`)
    const { encryption } = await kit.store.head(encrypted, 'a')
    expect([encryption, await ok(`cat ${encrypted}/a`)]).to.deep.equal(['cluster', 'secret'])
    expect((await kit.store.listPage(plain)).entries).to.deep.equal([])
  })

  it('prints links that work, with the gateway of cluster.json or of the environment', async () => {
    const { bucket, one } = await versioned()
    const { directory: dir, meta } = kit.cluster
    const download = async (link: string): Promise<string> => (await fetch(link.trim())).text()
    const { accessKeyId, secretAccessKey } = kit.keys.main
    const environment = { HOLDFAST_META: meta, HOLDFAST_ACCESS_KEY: accessKeyId, HOLDFAST_SECRET_KEY: secretAccessKey }
    await fails(`share ${bucket}/a`, 2, '--endpoint', { environment })
    const withEndpoint = { environment: { ...environment, HOLDFAST_S3_ENDPOINT: kit.endpoint } }
    expect(await download(await ok(`share ${bucket}/a --version-id ${one}`, withEndpoint))).to.equal('one')
    const s3 = { endpoint: kit.endpoint, accessKeyId, secretAccessKey, pid: 1 }
    const nodes = [{ id: 'm1', address: meta, pid: 1 }]
    writeFileSync(join(dir, 'cluster.json'), JSON.stringify({ clusterId: 'c', meta: nodes, storage: [], s3 }))
    expect(await download(await ok(`share ${bucket}/a --dir ${dir} --expires 7d`))).to.equal('two')
    await fails(`share ${bucket}/b --dir ${dir}`, 3, 'b')
    await fails(`share ${bucket}/a --dir ${dir} --expires 8d`, 2, '7d')
    await fails(`share ${bucket}/a --dir ${dir} --meta 127.0.0.1:1`, 2, 'no S3 gateway')
  })

  it('are offered by the console', async () => {
    const { bucket, one, two } = await versioned()
    await kit.store.put(bucket, 'ab', 'other')
    const gateway = () => ({ endpoint: kit.endpoint, credentials: kit.keys.main })
    const page = new LoginKit({ cluster: { store: kit.store, readOnly: false }, gateway })
    const ask = async <T>(method: string, url: string, body = {}): Promise<T> => {
      const answer = (await page.ask(method, url, { body: { bucket, key: 'a', ...body } })) as WebPage
      expect(answer.status, String(answer.body)).to.equal(200)
      return JSON.parse(String(answer.body)) as T
    }
    const query = `bucket=${bucket}&key=a`
    const ids = async (after: string): Promise<string[]> =>
      (await ask<VersionsPage>('GET', `/api/versions?${query}&after=${after}`)).versions.map(
        ({ versionId }) => versionId,
      )
    try {
      expect([await ids(''), await ids(two)]).to.deep.equal([[two, one], [one]])
      const old = (await page.ask('GET', `/api/download?${query}&versionId=${one}`)) as WebDownload
      expect(await text(old.pieces)).to.equal('one')
      await ask('POST', '/api/object/restore', { versionId: one })
      expect(await ask('GET', '/api/session')).to.include({ canShare: true })
      const { url } = await ask<SharedLink>('POST', '/api/object/share', { seconds: '60' })
      expect(await (await fetch(url)).text()).to.equal('one')
      await ask('POST', '/api/bucket/versioning', { state: 'suspended' })
      await ask('POST', '/api/bucket/encryption', { state: 'on' })
      await ask('POST', '/api/bucket/minio-compatible', { state: 'on' })
      expect(await ask('GET', `/api/bucket?${query}`)).to.nested.include({
        'config.versioning': 'Suspended',
        'config.encryption': 'cluster',
        'config.minioCompatible': true,
      })
    } finally {
      await page.console.close()
    }
  })
})
