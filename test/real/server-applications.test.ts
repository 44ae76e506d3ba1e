/** What an application meets on a default server that starts from MinIO's variables. The tests run in order. */

import { readFileSync } from 'node:fs'
import { rootCertificates } from 'node:tls'
import { expect } from 'chai'
import { spawnProgram, until } from '../support/processes.ts'
import { type RawRequest, sendRaw, signedHeaders } from '../support/s3/requests.ts'
import { type TestMachine, testMachines } from '../support/server/machines.ts'

const name = 's3.holdfast.test'
const variables = {
  MINIO_ROOT_USER: 'minioadmin',
  MINIO_ROOT_PASSWORD: 'a password of some length',
  MINIO_KMS_AUTO_ENCRYPTION: 'on',
  MINIO_KMS_SECRET_KEY: 'name:c2VjcmV0',
  MINIO_BROWSER: 'off',
  MINIO_API_CORS_ALLOW_ORIGIN: 'https://app.example',
  HOLDFAST_BUCKETS: 'photos',
}

describe('real processes: applications on a default server', () => {
  const machine = testMachines()
  let one: TestMachine

  before(async () => {
    one = machine('one')
    await one.start(['--init', '--single'], variables)
    await one.ok(`address set --name ${name}`)
  })

  /** The certificate must name `host`. */
  async function send(host: string, request: RawRequest) {
    const { s3, security } = one.file
    const headers = await signedHeaders(s3!.endpoint, s3!, { ...request, headers: { ...request.headers, host } })
    return sendRaw(s3!.endpoint, { ...request, headers }, readFileSync(security!.ca, 'utf8'))
  }

  it('makes encrypted, MinIO-compatible buckets, and names the variables that it ignores', async () => {
    expect(one.running.output()).to.include('ignored: MINIO_BROWSER.').and.not.include('c2VjcmV0')
    expect(await one.ok('defaults')).to.match(/KMS keys +default, name\n/)
    expect(one.running.output()).to.include('MINIO_BROWSER does not protect this server: the console is on')
    const request = { method: 'PUT', path: '/photos/a', body: 'a', headers: { 'x-amz-acl': 'public-read' } }
    expect((await send(name, request)).headers).to.include({ 'x-amz-server-side-encryption': 'AES256' })
    await one.ok('defaults set --encryption off --minio-compatible off')
    await one.ok('mb plain')
    expect((await send(name, { ...request, path: '/plain/a' })).text).to.include('holdfast bucket minio-compatible')
  })

  it("allows only the origin of MinIO's variable", async () => {
    const allowed = async (origin: string): Promise<unknown> =>
      (await send(name, { path: '/photos/a', headers: { origin } })).headers['access-control-allow-origin']
    expect(await allowed('https://app.example')).to.equal('https://app.example')
    expect(await allowed('https://other.example')).to.equal(undefined)
  })

  it('takes the bucket from the host name, and answers no listing with the list of buckets', async () => {
    expect((await send(`photos.${name}`, { path: '/?list-type=2' })).text).to.include('<Key>a</Key>')
    expect((await send(`photos.${name}`, { path: '/a' })).text).to.equal('a')
    expect((await send(`typo.${name}`, { path: '/?list-type=2' })).code).to.equal('NoSuchBucket')
    expect((await send(`typo.${name}`, { method: 'PUT', path: '/key' })).code).to.equal('NoSuchBucket')
    expect((await send(`typo.${name}`, { method: 'DELETE', path: '/photos/a' })).code).to.equal('NoSuchBucket')
    expect((await send(`typo.${name}`, { path: '/' })).code).to.equal('NoSuchBucket')
    expect((await send(`new.${name}`, { method: 'PUT', path: '/' })).status).to.equal(200)
    expect((await send(name, { path: '/?list-type=2' })).text).to.include('address set --name')
  })

  it('keeps path style under every name while that is off, as after an upgrade, and names the command', async () => {
    await one.ok('defaults set --virtual-host off')
    await until('it is off', async () => (await send(`photos.${name}`, { path: '/photos/a' })).text === 'a')
    expect((await send(`photos.${name}`, { method: 'PUT', path: '/some/key' })).code).to.equal('NoSuchBucket')
    const command = 'defaults set --virtual-host on'
    await until('doctor names it', async () => (await one.ok('doctor')).includes(command))
    expect((await one.cli(`address set --name ${name}`)).stderr).to.include(command)
    await one.ok(command)
    await until('it is on', async () => (await send(`photos.${name}`, { path: '/a' })).text === 'a')
  })

  it('answers plain HTTP on both ports', async () => {
    const [s3, page] = [80, 90].map((offset) => `${one.host}:${one.port + offset}`)
    const redirected = await sendRaw(`http://${page}`, { path: '/a?b' })
    expect([redirected.status, redirected.headers.location]).to.eql([307, `https://${page}/a?b`])
    const proxied = await sendRaw(`http://${page}`, { path: '/', headers: { 'x-forwarded-proto': 'https' } })
    expect([proxied.status, proxied.text.includes('proxy')]).to.eql([400, true])
    const refused = await sendRaw(`http://${s3}`, { path: '/photos/a', headers: { authorization: 'AWS4-HMAC-SHA256' } })
    expect([refused.code, refused.text.includes('https://')]).to.eql(['InvalidRequest', true])
    await until('doctor shows it', async () => (await one.ok('doctor')).includes('PlainHttp'))
  })

  it("saves a directory with which Node.js trusts the cluster's CA, and still the public ones", async () => {
    const saved = machine.path('app')
    expect((await one.cli(`user add app --bucket photos --save ${saved}`)).stderr).to.include(`*.${name}`)
    const script = `fetch('${one.file.s3!.endpoint}/readyz').then(({ status }) => console.log(status))`
    const run = spawnProgram('bash', ['-c', '. "$0/env" && "$1" -e "$2"', saved, process.execPath, script])
    expect((await run.ended).stdout).to.equal('200\n')
    const trusted = readFileSync(`${saved}/ca-bundle.pem`, 'utf8').replace(/\s/g, '')
    expect(rootCertificates.filter((pem) => trusted.includes(pem.replace(/\s/g, ''))).length).to.be.above(50)
  })
})
