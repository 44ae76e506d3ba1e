/** The public URL on real servers. Each request goes to a machine's own address, and names the public host. In order. */

import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { httpReceiver } from '../../support/alerts/receivers.ts'
import { TestProvider } from '../../support/login/provider.ts'
import { freePort, spawnCli, until } from '../../support/processes.ts'
import { type RawReply, sendRaw } from '../../support/s3/requests.ts'
import { childrenOf, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { testAuthority } from '../../support/certificates.ts'

const caOf = (machine: TestMachine): string => readFileSync(machine.file.security!.ca, 'utf8')

/** The certificate is verified for the `host` header. */
function toConsole(
  machine: TestMachine,
  path: string,
  headers: Record<string, string>,
  json?: object,
): Promise<RawReply> {
  const post = json && { method: 'POST', body: JSON.stringify(json) }
  const request = { path, headers: { ...headers, 'content-type': 'application/json' }, ...post }
  return sendRaw(`https://${machine.host}:${machine.port + 90}`, request, caOf(machine))
}

async function consoleLink(machine: TestMachine, headers: Record<string, string>): Promise<string> {
  const login = await until('the console listens', () => toConsole(machine, '/api/login', headers, machine.file.s3!))
  expect(login.status, login.text).to.equal(200)
  const cookie = login.headers['set-cookie']![0]!.split(';')[0]!
  const { text } = await toConsole(
    machine,
    '/api/object/share',
    { ...headers, cookie },
    { bucket: 'photos', key: 'k', seconds: '60' },
  )
  expect(JSON.parse(text), text).to.have.property('url')
  return JSON.parse(text).url
}

async function expectLink(machine: TestMachine, link: string, origin: string): Promise<void> {
  expect(link).to.include(`${origin}/photos/k?`)
  const { host, pathname, search } = new URL(link.trim())
  const { text } = await sendRaw(
    machine.file.s3!.endpoint,
    { path: pathname + search, headers: { host } },
    caOf(machine),
  )
  expect(text).to.equal('content')
}

/** Stores the object photos/k. */
async function locationOfUpload(machine: TestMachine): Promise<string | undefined> {
  const id = /<UploadId>(.*?)</.exec((await machine.s3('POST', '/photos/k?uploads=')).text)![1]
  const { etag } = (await machine.s3('PUT', `/photos/k?partNumber=1&uploadId=${id}`, 'content')).headers
  const parts = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part></CompleteMultipartUpload>`
  return /<Location>(.*?)</.exec((await machine.s3('POST', `/photos/k?uploadId=${id}`, parts)).text)?.[1]
}

async function variablesOf(machine: TestMachine, flags = ''): Promise<Record<string, string>> {
  return JSON.parse(await machine.ok(`env --json${flags}`))
}

/** As on another host, with a key that has no right on the cluster. */
async function remoteLink(machine: TestMachine): Promise<string> {
  const { s3, security } = machine.file
  const env = { HOLDFAST_ACCESS_KEY: s3!.accessKeyId, HOLDFAST_SECRET_KEY: s3!.secretAccessKey }
  const args = ['share', 'photos/k', '--meta', `${machine.host}:${machine.port}`, '--ca', security!.ca]
  const { stdout, stderr } = await spawnCli(args, { env }).ended
  return stdout + stderr
}

describe('long: the public URL of three servers', () => {
  const machine = testMachines()
  const http = httpReceiver()
  const all = (): TestMachine[] => ['a', 'b', 'c'].map(machine)
  const origin = 'https://console.example:8443'
  let provider: TestProvider

  before(async () => {
    provider = new TestProvider(await freePort(), [origin])
    await provider.start()
    const flags = ['--s3-name', 'old.example', '--oidc-issuer', provider.issuer, '--oidc-client-id', 'public']
    await machine('a').start(['--init', ...flags], { HOLDFAST_BUCKETS: 'photos' })
    await machine('b').start(machine('a').joinFlags())
    await locationOfUpload(machine('a'))
  })
  after(() => provider.stop())

  it('reaches every certificate and link without a restart, also on a machine that joins later', async () => {
    const [a, b, c] = [machine('a'), machine('b'), machine('c')]
    const url = `https://s3.example:${a.port + 80}`
    expect(await remoteLink(a)).to.include('holdfast address set')
    const children = childrenOf(a.running.pid)
    expect(await a.ok('address set --name s3.example')).to.include(url)
    await expectLink(b, await b.ok('share photos/k'), url)
    expect(childrenOf(a.running.pid)).to.include.members(children)
    await c.start(a.joinFlags())
    expect(c.running.output()).to.include(`${url} (this machine: ${c.file.s3!.endpoint})`)
    for (const one of all()) await expectLink(one, await consoleLink(one, { host: 's3.example' }), url)
    await expectLink(a, await remoteLink(a), url)
    expect(await variablesOf(b)).to.include({ AWS_ENDPOINT_URL: url, AWS_CA_BUNDLE: b.file.security!.ca })
    expect(await variablesOf(b, ' --local')).to.include({ AWS_ENDPOINT_URL: b.file.s3!.endpoint })
    expect(await b.ok('status')).to.include(url)
    expect((await toConsole(a, '/', { host: 'old.example' })).status).to.equal(200)
  })

  it('covers a proxy that replaces Host, single sign-on, Location and alerts', async () => {
    const a = machine('a')
    expect((await toConsole(a, '/api/login', { origin }, {})).text).to.include('--console-url')
    expect(await a.ok(`address set --url https://files.example --console-url ${origin}`)).to.include(
      `${origin}/oidc/callback`,
    )
    await expectLink(a, await consoleLink(a, { origin }), 'https://files.example')
    const { text } = await toConsole(a, '/api/oidc/begin', { origin }, {})
    expect(text).to.include(encodeURIComponent(`${origin}/oidc/callback`))
    expect(await provider.visit(JSON.parse(text).url, 'ann')).to.include('code=')
    expect((await toConsole(a, '/api/login', { origin: 'https://files.example' }, {})).status).to.equal(403)
    expect(await locationOfUpload(machine('b'))).to.equal('https://files.example/photos/k')
    const bundle = readFileSync((await variablesOf(a))['AWS_CA_BUNDLE']!, 'utf8')
    expect(bundle)
      .to.include(caOf(a))
      .and.have.length.above(caOf(a).length + 1000)
    writeFileSync(machine.path('hook'), http.url('/hook'))
    await a.ok(`alert add ops --url-file ${machine.path('hook')}`)
    expect(JSON.parse(http.bodies('/hook')[0]!).text).to.include(`Console: ${origin}/`)
    expect(JSON.parse(await a.ok('address show --json')).setting.name).to.equal('s3.example')
  })

  it('is removed while a machine is down, which follows when it returns', async () => {
    const [a, c] = [machine('a'), machine('c')]
    await a.untilHealthy(3)
    await c.stop()
    expect(await a.ok('address rm')).to.include('holdfast address set --name s3.example --url https://files.example')
    expect(await locationOfUpload(a)).to.equal(`${a.file.s3!.endpoint}/photos/k`)
    await c.start()
    await until('it has followed', () => c.file.public?.url === '')
    expect(await c.ok('address show')).to.include('no address is set')
  })
})

describe('long: the public URL of one container', () => {
  const machine = testMachines()
  const flags = ['--init', '--single']

  it("comes from MinIO's variables, and then from its own", async () => {
    const one = machine('one')
    expect(await one.refusal(flags, { HOLDFAST_PUBLIC_URL: 'nas.example' })).to.include('HOLDFAST_PUBLIC_URL')
    const minio = { MINIO_SERVER_URL: 'https://minio.example', MINIO_BROWSER_REDIRECT_URL: 'https://minio.example/ui' }
    await one.start([...flags, '--s3-tls', 'off'], { ...minio, HOLDFAST_BUCKETS: 'photos' })
    expect(one.running.output()).to.include('MINIO_BROWSER_REDIRECT_URL is ignored')
    expect(await locationOfUpload(one)).to.equal('https://minio.example/photos/k')
    expect(await variablesOf(one))
      .to.include({ AWS_ENDPOINT_URL: 'https://minio.example' })
      .and.not.have.property('AWS_CA_BUNDLE')
    await one.stop()
    const [url, origin] = ['https://nas.example:9000', 'https://ui.example:9001']
    await one.start(flags, { ...minio, HOLDFAST_PUBLIC_URL: url, HOLDFAST_CONSOLE_URL: origin })
    const link = await consoleLink(one, { host: 'ui.example:9001', origin })
    await until('the gateway has the new certificate', () => expectLink(one, link, url).then(() => true))
    await expectLink(one, await remoteLink(one), url)
    expect(await one.ok('address set --url https://s3.example')).to.include(`overrides ${url}`)
  })

  it('prints the way back from a change, and warns of a URL that stays', async () => {
    const one = machine('one')
    expect(await one.ok('address set --name new.example')).to.include('is gone: holdfast address set --url none')
    expect(await one.ok('address set --name none --console-url https://s3.example:8443')).to.include(
      'To go back: holdfast address set --name new.example --console-url none',
    )
    await one.ok('address set --console-url none')
  })

  it("warns of an operator's certificate that lacks the name, until it is replaced", async () => {
    const one = machine('one')
    const authority = await testAuthority()
    const install = async (host: string): Promise<void> => {
      const { cert, key } = await authority.issue('gateway', 'web', { hosts: [host] })
      writeFileSync(machine.path('key'), key)
      writeFileSync(machine.path('cert'), cert)
    }
    await install('other.example')
    await one.stop()
    await one.start([...flags, '--tls-cert', machine.path('cert'), '--tls-key', machine.path('key')])
    expect(one.running.output()).to.include('does not name s3.example')
    expect(await one.ok('address set --url https://a.s3.example')).to.include('does not name a.s3.example')
    await install('*.s3.example')
    await until('the warning ends', async () => !(await one.ok('address show')).includes('does not name'))
  })
})
