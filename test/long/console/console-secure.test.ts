/** The console of a `holdfast up --secure` cluster: every route with each built-in policy, and each action in a browser. */

import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Refusal } from '../../../src/console/protocol.ts'
import { routes } from '../../../src/console/routes/table.ts'
import { connect, type Credentials, type Store } from '../../../src/main/index.ts'
import type { ClusterFile } from '../../../src/main/local/cluster-file.ts'
import { builtInPolicyNames } from '../../../src/model/access/rules.ts'
import { aBrowser, type BrowserPage, checkPage, type Opened, openBrowser } from '../../support/browser.ts'
import { testAuthority } from '../../support/certificates.ts'
import { expectedRoutes, sampleInput, sampleUrl } from '../../support/console-routes.ts'
import { portForUp, runCli, type Running, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const MiB = 2 ** 20

describe('real processes: the console of a secure cluster', () => {
  let directory: string
  let up: Running
  let file: ClusterFile
  let store: Store

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-console-'))
    up = spawnCli(['up', '--secure', '--dir', directory, '--port', String(portForUp())])
    await until('holdfast is ready', () => up.output().includes('holdfast is ready'))
    file = JSON.parse(await readFile(join(directory, 'cluster.json'), 'utf8')) as ClusterFile
    store = await connect({ dir: directory })
  })

  after(async () => {
    await store?.close()
    up?.child.kill('SIGINT')
    const ended = await up?.ended
    await rm(directory, { recursive: true, force: true })
    expect(ended?.code, ended?.stderr).to.equal(0)
  })

  function ask(method: string, path: string, cookie: string, body: unknown = sampleInput): Promise<Response> {
    const headers = { cookie, 'content-type': 'application/json' }
    return fetch(new URL(path, file.console), { method, headers, body: method === 'GET' ? null : JSON.stringify(body) })
  }

  async function cookieOf(key: Credentials): Promise<string> {
    const answer = await ask('POST', '/api/login', '', key)
    expect(answer.status, await answer.text()).to.equal(200)
    return answer.headers.get('set-cookie')?.split(';')[0] ?? ''
  }

  it('admits each built-in policy to exactly its routes, and nobody without a session (security rule 1)', async () => {
    const wrong: string[] = []
    for (const policy of [undefined, ...builtInPolicyNames]) {
      const cookie = policy && (await cookieOf(await store.access.users.add(`as-${policy}`, { policies: [policy] })))
      for (const { method, path } of routes) {
        const { allowed } = expectedRoutes.get(`${method} ${path}`)!
        if (allowed === 'anyone') continue
        const answer = await ask(method, sampleUrl(path), cookie ?? '')
        const error = answer.ok ? await answer.body?.cancel() : ((await answer.json()) as Refusal).error
        const refusal = ['UNAUTHENTICATED', 'PERMISSION_DENIED'].find((code) => code === error?.code)
        const expected =
          policy === undefined ? 'UNAUTHENTICATED' : allowed.includes(policy) ? undefined : 'PERMISSION_DENIED'
        if (refusal !== expected || answer.status >= 500)
          wrong.push(`${policy} ${method} ${path}: ${answer.status} ${error?.message}`)
      }
    }
    expect(wrong).to.deep.equal([])
  })

  it('ends the event stream and a stalled download of a revoked key', async () => {
    await store.buckets.create('large')
    await store.put('large', 'file', new Uint8Array(96 * MiB))
    const key = await store.access.users.add('revoked', { policies: ['monitor', 'readonly'] })
    const cookie = await cookieOf(key)
    const feed = await ask('GET', '/api/feed', cookie)
    const download = await ask('GET', '/api/download?bucket=large&key=file', cookie)
    await store.access.keys.revoke(key.accessKeyId)
    expect(await feed.text()).to.include('event: state')
    expect(await download.arrayBuffer().catch(() => 'failed')).to.equal('failed')
    expect((await ask('GET', '/api/state', cookie)).status).to.equal(401)
  })

  it('keeps a user with a grant on a prefix inside that prefix', async () => {
    await store.buckets.create('shared')
    await store.put('shared', 'other/file', 'x')
    const cookie = await cookieOf(await store.access.users.add('bob'))
    await store.access.grant('bob', 'write', 'shared/bob/')
    const statuses: number[] = []
    for (const folder of ['bob/', 'other/']) {
      const query = `bucket=shared&prefix=${folder}&key=${folder}file`
      for (const [method, path] of [
        ['PUT', 'upload'],
        ['GET', 'objects'],
        ['GET', 'download'],
      ] as const) {
        const answer = await ask(method, `/api/${path}?${query}&replace=true`, cookie)
        await answer.arrayBuffer()
        statuses.push(answer.status)
      }
    }
    expect(statuses).to.deep.equal([200, 200, 200, 403, 403, 403])
  })

  it('shows a user with a grant on one volume only that volume', async () => {
    for (const name of ['vm1', 'vm2']) await store.volumes.create(name, { size: MiB })
    const cookie = await cookieOf(await store.access.users.add('guest'))
    await store.access.grant('guest', 'read', '.volumes/vm1/')
    const statuses: number[] = []
    for (const name of ['vm1', 'vm2', 'vm1@snapshot', '']) {
      const answer = await ask('GET', `/api/volumes?name=${name}`, cookie)
      await answer.arrayBuffer()
      statuses.push(answer.status)
    }
    expect(statuses).to.deep.equal([200, 403, 403, 403])
  })

  it('refuses to take logins in plain text beyond loopback', async () => {
    // The check comes before the console listens. The port is taken, so a console without the check could not start.
    const { port } = new URL(file.console ?? '')
    const { code, stderr } = await runCli(['console', '--dir', directory, '--listen', '0.0.0.0', '--port', port])
    expect([code, stderr.includes('--tls-proxy')], stderr).to.deep.equal([2, true])
  })

  requires(aBrowser).describe('in a browser, over HTTPS', () => {
    let served: Running
    let opened: Opened
    let page: BrowserPage
    let url: string
    let admin: Credentials

    before(async () => {
      const pair = await (await testAuthority()).issue('gateway', 'console')
      const [cert, key] = [await local('web.crt', pair.cert), await local('web.key', pair.key)]
      served = spawnCli(['console', '--dir', directory, '--port', '0', '--tls-cert', cert, '--tls-key', key])
      opened = await openBrowser()
      page = opened.page
      page.setDefaultTimeout(30_000)
      url = await until('the console listens', () => /https:\S+/.exec(served.output())?.[0])
      admin = await store.access.users.add('root', { policies: ['admin'] })
    })

    afterEach(() => {
      // The browser logs each refused request, and the end of a session's event stream.
      expect(opened.trouble.filter((line) => !line.startsWith('Failed to load resource'))).to.deep.equal([])
    })

    after(async () => {
      await opened?.browser.close()
      served?.child.kill('SIGINT')
      expect((await served?.ended)?.code).to.equal(0)
    })

    async function local(name: string, content: string | Uint8Array): Promise<string> {
      await writeFile(join(directory, name), content)
      return join(directory, name)
    }

    const press = (name: string) => page.getByRole('button', { name, exact: true }).click()
    const follow = (name: string) => page.getByRole('link', { name, exact: true }).click()
    const field = (label: string) => page.getByLabel(label, { exact: true })
    const submit = () => page.locator('dialog [type=submit]').click()
    const upload = (...paths: string[]) => page.locator('[type=file][multiple]').setInputFiles(paths)

    async function confirm(): Promise<void> {
      await submit()
      await page.locator('dialog').waitFor({ state: 'hidden' })
    }

    async function logIn({ accessKeyId, secretAccessKey }: Credentials): Promise<void> {
      await field('Access key').fill(accessKeyId)
      await field('Secret key').fill(secretAccessKey)
      await press('Log in')
    }

    async function search(text: string): Promise<void> {
      await field('Search by prefix').fill(text)
      await press('Search')
    }

    async function download(name: string): Promise<[string, Buffer]> {
      const [saved] = await Promise.all([page.waitForEvent('download'), follow(`Download ${name}`)])
      return [saved.suggestedFilename(), await readFile(await saved.path())]
    }

    it('logs in with an access key, and leaves no credential where a script can read it', async () => {
      await page.goto(url)
      await logIn({ ...admin, secretAccessKey: 'x'.repeat(40) })
      await page.getByText('is wrong, expired or revoked').waitFor()
      await checkPage(page, 'Log in to Holdfast')
      await logIn(admin)
      await checkPage(page, 'Healthy')
      expect(await page.evaluate('[document.cookie, localStorage.length, sessionStorage.length]')).to.deep.equal([
        '',
        0,
        0,
      ])
    })

    it('creates a bucket, and uploads, searches, downloads and deletes objects', async () => {
      const video = randomBytes(40 * MiB)
      const html = '<script>document.title = "ran"</script>'
      await follow('Objects')
      await press('Create bucket')
      await field('Name').fill('Photos')
      await submit()
      await page.getByText('is not valid').waitFor()
      await checkPage(page, 'Create bucket')
      await field('Name').fill('photos')
      await confirm()
      await follow('photos')
      await search('trip/')
      await page.getByRole('heading', { name: 'trip/' }).waitFor()
      await upload(await local('video.bin', video), await local('猫 #1.html', html), await local('empty', ''))
      await page.getByText('3 of 3 stored').waitFor()
      const [name, bytes] = await download('trip/video.bin')
      expect([name, bytes.equals(video)]).to.deep.equal(['video.bin', true])
      expect((await download('trip/猫 #1.html')).map(String)).to.deep.equal(['猫 #1.html', html])
      expect((await store.stat('photos', 'trip/猫 #1.html')).contentType).to.equal('text/html')

      // Even the address itself only saves the file.
      const address = new URL('/api/download?bucket=photos&key=trip/猫 %231.html', url).href
      await Promise.all([page.waitForEvent('download'), page.evaluate(`location.href = ${JSON.stringify(address)}`)])
      expect(await page.evaluate('document.title')).to.include('Holdfast')

      await upload(await local('empty', 'new'))
      await page.getByText('an object with this name exists').waitFor()
      await checkPage(page, 'Uploads')
      expect((await store.stat('photos', 'trip/empty')).size).to.equal(0)
      await press('Replace photos/trip/empty')
      await page.getByText('4 of 4 stored').waitFor()
      expect(await (await store.get('photos', 'trip/empty')).text()).to.equal('new')
      await press('Clear the list')

      await follow('photos')
      await page.getByRole('link', { name: 'trip/', exact: true }).waitFor()
      await search('trip/v')
      await checkPage(page, 'Names that start with')
      expect(await page.locator('td:first-child').allTextContents()).to.deep.equal(['trip/video.bin'])
      await press('Delete trip/video.bin')
      await confirm()
      await page.getByText('Nothing here').waitFor()

      await store.buckets.create('unused')
      await follow('buckets')
      await press('Delete bucket unused')
      await confirm()
      await checkPage(page, 'Buckets')
      expect((await store.buckets.list()).map((bucket) => bucket.name)).not.to.include('unused')
    })

    it('sets a quota, and shows why an upload beyond it fails', async () => {
      await press('More')
      await follow('Quotas')
      await press('Set a bucket quota')
      await field('Bucket').fill('photos')
      await field('Size limit').fill('1.5 MiB')
      await confirm()
      await press('Edit the quota of photos')
      await field('Object limit').fill('100')
      await confirm()
      await page.getByText('2 of 100').waitFor()
      await checkPage(page, 'Quotas')
      expect((await store.admin.quotas.list()).at(-1)).to.include({ bytesMax: 1.5 * MiB, objectsMax: 100 })
      await page.goto(`${url}#/objects/photos`)
      await upload(join(directory, 'video.bin'))
      await page.getByRole('button', { name: 'Retry' }).waitFor()
      expect(await page.locator('.uploads .why').textContent()).to.include('quota')
      await press('Clear the list')
    })

    it('previews maintenance and drain, and asks again before an action that the cluster refuses', async () => {
      const [node = ''] = file.storage.map(({ id }) => id)
      const mode = async () => (await store.admin.status()).nodes.find(({ id }) => id === node)?.mode
      await press('More')
      await follow('Machines')
      await press(`Maintenance of ${node}`)
      await page.getByText(/It holds/).waitFor()
      await checkPage(page, `Impact of losing ${node}`)
      await confirm()
      expect(await mode()).to.equal('maintenance')
      await press(`Activate ${node}`)
      await confirm()
      await checkPage(page, 'Machines')

      // No other node can take a replica of this object.
      await store.put('large', 'everywhere', 'x', { replicas: file.storage.length, write: 'all' })
      await press(`Drain ${node}`)
      await submit()
      await page.getByText(/Not done: .* would stay/).waitFor()
      await checkPage(page, `Drain ${node}`)
      expect(await mode()).to.equal('active')
      await confirm()
      expect(await mode()).to.equal('draining')
      await page.getByRole('cell', { name: 'draining' }).waitFor()
      await store.admin.nodes.activate(node)
    })

    it('manages users, keys, policies and grants, and gives a user of one bucket only that bucket', async () => {
      await follow('Access')
      await press('Add policy')
      await field('Name').fill('custom')
      await checkPage(page, 'Add policy')
      await confirm()
      await press('Edit policy custom')
      await page.locator('textarea').fill(sampleInput.document.replace('"*"', '"arn:aws:s3:::none/*"'))
      await confirm()
      expect(await store.access.policies.get('custom')).to.include(':none/')

      await press('Add user')
      await field('Name').fill('ann')
      await submit()
      await page.locator('.secret').waitFor()
      await checkPage(page, 'Add user')
      const [accessKeyId = '', secretAccessKey = ''] = await page.locator('.secret code').allTextContents()
      await press('Close')
      await page.getByRole('link', { name: 'ann', exact: true }).waitFor()
      await checkPage(page, 'Access')
      await follow('ann')
      await press('Add grant')
      await field('Bucket').fill('photos')
      await field('Level').selectOption('write')
      await confirm()
      await press('Attach policy')
      await field('Policy').selectOption('custom')
      await confirm()
      await press('Add key')
      await field('Key expires after').fill('90d')
      await submit()
      const second = await page.locator('.secret code').first().textContent()
      await press('Close')
      await page.getByText(', expires').waitFor()
      await checkPage(page, 'User ann')
      expect(await page.evaluate('document.body.innerHTML')).not.to.include(secretAccessKey)
      await press(`Revoke ${second}`)
      await confirm()
      await press('Detach custom')
      await confirm()
      const ann = (await store.access.users.list()).find(({ name }) => name === 'ann')
      expect([ann?.policies, ann?.keys.map((key) => key.accessKeyId)]).to.deep.equal([[], [accessKeyId]])

      await press('Log out')
      await logIn({ accessKeyId, secretAccessKey })
      await checkPage(page, 'Buckets')
      expect(await page.locator('.top nav a').allTextContents()).to.deep.equal(['Objects', 'My keys'])
      expect(await page.locator('td:first-child').allTextContents()).to.deep.equal(['photos'])
      await follow('photos')
      await page.getByRole('heading', { name: 'photos' }).waitFor()
      await upload(await local('note.txt', 'from ann'))
      await follow('note.txt')
      await checkPage(page, 'Where it is stored')
      expect(String((await download('note.txt'))[1])).to.equal('from ann')
      await page.goto(`${url}#/objects/large`)
      await page.getByRole('alert').waitFor()
      await checkPage(page, 'Objects')

      await store.access.users.remove('ann')
      await checkPage(page, 'Log in to Holdfast')
    })
  })
})
