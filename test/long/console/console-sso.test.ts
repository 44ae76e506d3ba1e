/** Single sign-on with a real provider, real clusters and a browser. The tests run in order. */

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:https'
import { expect } from 'chai'
import { connect, type RoleSettings, type Store } from '../../../src/main/index.ts'
import { aBrowser, type BrowserPage, checkPage, type Opened, openBrowser } from '../../support/browser.ts'
import { testAuthority } from '../../support/certificates.ts'
import { clientId, clientSecret, TestProvider } from '../../support/login/provider.ts'
import { freePort, portForUp, runCli, type Running, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { sendRaw, signedHeaders } from '../../support/s3/requests.ts'
import { testMachines, untilReady } from '../../support/server/machines.ts'

const allow = (Action: string | string[], place: string): object => ({
  Effect: 'Allow',
  Action,
  Resource: `arn:aws:s3:::${place}`,
})
const homes = {
  Statement: [allow('s3:*', 'home/${jwt:preferred_username}/*'), allow(['s3:ListBucket', 's3:HeadBucket'], 'home')],
}

requires(aBrowser).describe('real processes: single sign-on to the console', () => {
  const machine = testMachines()
  const started: Running[] = []
  const hosts = new Set<string>()
  let urls: Record<'server' | 'up' | 'proxy', string>
  let tls: { cert: string; key: string; ca: string }
  let flags: string[]
  let provider: TestProvider
  let opened: Opened
  let page: BrowserPage
  let store: Store

  const roleWith = (more: Partial<RoleSettings> = {}): RoleSettings => ({
    issuer: provider.issuer,
    audience: clientId,
    ca: tls.ca,
    groups: { staff: 'staff', ops: 'ops' },
    consoleLogin: true,
    ...more,
  })
  const press = (name: string | RegExp): Promise<void> => page.getByRole('button', { name, exact: true }).click()
  const fill = (label: string, text: string): Promise<void> => page.getByLabel(label, { exact: true }).fill(text)
  const alert = (): Promise<string | null> => page.getByRole('alert').textContent()
  const clusterCa = (): string => readFileSync(machine('a').file.security!.ca, 'utf8')

  async function logIn(person: string): Promise<void> {
    await press('Log in with single sign-on')
    await fill('Person', person)
    await press('Continue')
  }

  async function prepare({ access }: Store): Promise<void> {
    await access.groups.add('staff')
    await access.groups.add('ops', { policies: ['admin'] })
    await access.roles.put('people', roleWith())
  }

  before(async () => {
    const a = machine('a')
    urls = {
      server: `https://${a.host}:${a.port + 90}/`,
      up: `http://127.0.0.1:${await freePort()}/`,
      proxy: `https://127.0.0.1:${await freePort()}/`,
    }
    tls = await (await testAuthority()).issue('gateway', 'web')
    provider = new TestProvider(await freePort(), Object.values(urls), tls)
    writeFileSync(machine.path('secret'), `${clientSecret}\n`)
    writeFileSync(machine.path('ca'), tls.ca)
    flags = [
      '--oidc-issuer',
      provider.issuer,
      '--oidc-client-id',
      clientId,
      '--oidc-client-secret-file',
      machine.path('secret'),
      '--oidc-ca',
      machine.path('ca'),
    ]
    await a.start(['--init', ...flags])
    store = await connect({ dir: a.dir })
    await prepare(store)
    await store.buckets.create('home')
    for (const key of ['ann/note', 'root/note']) await store.put('home', key, key)
    opened = await openBrowser()
    page = opened.page
    page.setDefaultTimeout(30_000)
    page.on('request', (sent) => hosts.add(new URL(sent.url()).hostname))
  })

  afterEach(async () => {
    for (const { child, ended } of started.splice(0)) {
      child.kill('SIGTERM')
      await ended
    }
  })

  after(async () => {
    await Promise.all([opened?.browser.close(), store?.close(), provider?.stop()])
  })

  it("stores MinIO's policy with a warning, and refuses a syntax error by its line", async () => {
    const put = (text: string) => runCli(['policy', 'put', 'homes', '-', '--json', '--dir', machine('a').dir], text)
    expect((await put('{\n"Statement": [,]}')).stderr).to.include('line 2')
    const { stdout, stderr } = await put(JSON.stringify(homes))
    expect(stderr).to.include('warning: Statement[1].Action[1]: Holdfast has no action "s3:HeadBucket"')
    expect(JSON.parse(stdout)).to.have.property('warnings').with.length(1)
    await store.access.groups.change('staff', { attach: ['homes'] })
  })

  it('starts and logs in by key while the provider is down', async () => {
    await until('the console answers', () => page.goto(urls.server))
    await press('Log in with single sign-on')
    expect(await alert()).to.match(/identity provider cannot be used .*ECONNREFUSED/)
    await checkPage(page, 'Log in to Holdfast')
    const key = await store.access.users.add('keyed')
    await fill('Access key', key.accessKeyId)
    await fill('Secret key', key.secretAccessKey)
    await press('Log in')
    await press('Log out')
    await provider.start()
  })

  it('shows a refusal by the provider or the role as one line of text', async () => {
    await logIn('')
    expect(await alert()).to.include('"access_denied": "<b>no</b>"')
    await logIn('guest')
    expect(await alert()).to.include('does not admit subject "guest"')
  })

  it("returns to the requested view with the groups' rights, and shares a link that ends with the session", async () => {
    await page.goto(`${urls.server}#/object/home/ann%2Fnote`)
    await logIn('ann')
    await page.getByText('ann@team.example').waitFor()
    expect(await page.locator('.top nav a').allTextContents()).to.deep.equal(['Objects', 'My keys'])
    for (const [folder, status] of [
      ['ann', 200],
      ['root', 403],
    ] as const) {
      const query = `bucket=home&key=${folder}`
      expect(await page.evaluate(`fetch('/api/download?${query}/note').then((got) => got.status)`)).to.equal(status)
      expect(
        await page.evaluate(
          `fetch('/api/upload?${query}/new', { method: 'PUT', body: 'x' }).then((got) => got.status)`,
        ),
      ).to.equal(status)
    }
    await press(/^Share/)
    await page.getByLabel('Expires in', { exact: true }).selectOption('604800')
    await press('Make link')
    const link = new URL((await page.getByRole('textbox', { name: 'Link' }).getAttribute('value')) ?? '')
    expect(Number(link.searchParams.get('X-Amz-Expires'))).to.be.within(40_000, 43_200)
    expect((await sendRaw(link.origin, { path: link.pathname + link.search }, clusterCa())).text).to.equal('ann/note')
    await press('Close')
    await page.getByRole('link', { name: 'Objects', exact: true }).click()
    await page.getByRole('heading', { name: 'ann/', exact: true }).waitFor()
  })

  it('creates a narrowed key for S3 tools, and revokes it', async () => {
    await page.getByRole('link', { name: 'My keys' }).click()
    await press('Create key')
    await fill('Label', '<i>laptop</i>')
    await page.locator('textarea').fill(JSON.stringify({ Statement: allow('s3:GetObject', '*') }))
    await checkPage(page, 'Create key')
    await press('Create')
    await page.locator('.secret').waitFor()
    const [accessKeyId = '', secretAccessKey = ''] = await page.locator('.secret code').allTextContents()
    await press('Close')
    await page.getByText('<i>laptop</i>').waitFor()
    await checkPage(page, 'My keys')
    const statusOf = async (method: string, path: string): Promise<number> => {
      const { endpoint } = machine('a').file.s3!
      const headers = await signedHeaders(endpoint, { accessKeyId, secretAccessKey }, { method, path })
      return (await sendRaw(endpoint, { method, path, headers }, clusterCa())).status
    }
    expect(await statusOf('GET', '/home/ann/note')).to.equal(200)
    expect(await statusOf('GET', '/home/root/note')).to.equal(403)
    expect(await statusOf('DELETE', '/home/ann/note')).to.equal(403)
    await press(`Revoke ${accessKeyId}`)
    await press('Revoke')
    await until('the key is revoked', async () => (await statusOf('GET', '/home/ann/note')) === 403)
  })

  it("obeys MinIO's Deny on service accounts", async () => {
    await press('Create key')
    await store.access.policies.put('no-keys', { Statement: { Effect: 'Deny', Action: 'admin:CreateServiceAccount' } })
    await store.access.groups.change('staff', { attach: ['no-keys'] })
    await press('Create')
    expect(await alert()).to.include('admin:CreateServiceAccount')
    await press('Cancel')
    await press('Log out')
  })

  it('logs in after a change of the signing key', async () => {
    provider.changeSigningKey()
    await logIn('root')
    await page.getByRole('link', { name: 'Access', exact: true }).click()
    await checkPage(page, 'Users')
    await page.getByText('ann@team.example').waitFor()
    await press('Edit policy homes')
    await page.locator('textarea').waitFor()
    await press('Save')
    expect(await alert()).to.include('Holdfast has no action "s3:HeadBucket"')
    await press('Close')
  })

  it('ends a session with its role, and with its token', async () => {
    await store.access.roles.put('people', roleWith({ maxSessionSeconds: 5 }))
    expect(await alert()).to.include('your session has ended')
    await logIn('ann')
    await page.getByText('ann@team.example').waitFor()
    expect(await alert()).to.include('your session has ended')
    await store.access.roles.put('people', roleWith())
  })

  it('works with "holdfast console" behind a reverse proxy', async () => {
    const port = await freePort()
    const running = spawnCli([
      'console',
      '--dir',
      machine('a').dir,
      '--port',
      String(port),
      '--tls-proxy',
      '--oidc-role',
      'people',
      ...flags,
    ])
    started.push(running)
    await until('the console is ready', () => running.output().includes('the console is at'))
    const proxy = createServer(tls, (incoming, outgoing) => {
      const headers = { ...incoming.headers, 'x-forwarded-for': incoming.socket.remoteAddress }
      const onward = request({
        host: '127.0.0.1',
        port,
        method: incoming.method,
        path: incoming.url,
        headers,
        agent: false,
      })
      onward.on('response', (answer) => answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers)))
      incoming.pipe(onward).on('error', () => outgoing.destroy())
    })
    await once(proxy.listen(Number(new URL(urls.proxy).port), '127.0.0.1'), 'listening')
    try {
      await page.goto(urls.proxy)
      await logIn('ann')
      await page.getByText('ann@team.example').waitFor()
    } finally {
      proxy.close().closeAllConnections()
    }
  })

  it('works with "holdfast up"', async () => {
    const dir = machine.path('up')
    const up = spawnCli([
      'up',
      '--secure',
      '--single',
      '--dir',
      dir,
      '--port',
      String(portForUp()),
      '--s3',
      'off',
      '--console',
      new URL(urls.up).port,
      ...flags,
    ])
    started.push(up)
    await untilReady(up)
    expect(up.output()).to.include(urls.up)
    const admin = await connect({ dir })
    try {
      await prepare(admin)
    } finally {
      await admin.close()
    }
    await page.goto(urls.up)
    await logIn('root')
    await page.getByText('root@team.example').waitFor()
  })

  it('has loaded nothing from outside loopback, and no script has failed', () => {
    expect([...hosts]).to.have.members([machine('a').host, 'localhost', '127.0.0.1'])
    expect(opened.trouble.filter((line) => !line.startsWith('Failed to load resource'))).to.deep.equal([])
  })
})
