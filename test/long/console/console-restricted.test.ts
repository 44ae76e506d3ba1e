/** Users with narrow rights in a real browser, on a separate console that knows only the meta nodes and the CA. */

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { unzipSync } from 'fflate'
import { connect, type Credentials, type Store } from '../../../src/main/index.ts'
import type { ClusterFile } from '../../../src/main/local/cluster-file.ts'
import { allow, deny } from '../../core/auth/kit.ts'
import { aBrowser, checkPage } from '../../support/browser.ts'
import { ConsoleUser } from '../../support/console-user.ts'
import { portForUp, type Running, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { sendRaw } from '../../support/s3/requests.ts'

requires(aBrowser).describe('real processes: restricted users in the console', () => {
  const user = new ConsoleUser()
  const started: Running[] = []
  let directory: string
  let ca: string
  let store: Store
  let url: string

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-console-'))
    const up = spawnCli(['up', '--secure', '--dir', directory, '--port', String(portForUp()), '--console', 'off'])
    started.push(up)
    await until('holdfast is ready', () => up.output().includes('holdfast is ready'))
    const file = JSON.parse(await readFile(join(directory, 'cluster.json'), 'utf8')) as ClusterFile
    ca = file.security!.ca
    const served = spawnCli([
      'console',
      '--meta',
      file.meta.map(({ address }) => address).join(),
      '--ca',
      ca,
      '--port',
      '0',
    ])
    started.push(served)
    store = await connect({ dir: directory })
    for (const bucket of ['home', 'secrets']) await store.buckets.create(bucket)
    for (const key of [
      'u/ann/note',
      'u/bob/note',
      'u/eve/d/a',
      'u/eve/d/keep',
      'u/eve/d/hidden',
      'ci/log',
      'team/plan',
    ]) {
      await store.put('home', key, key)
    }
    await user.open()
    url = await until('the console listens', () => /http:\S+/.exec(served.output())?.[0])
  })

  // The browser logs each request that is refused.
  afterEach(() => void expect((user.opened.trouble as string[]).splice(0)).to.deep.equal([]))

  after(async () => {
    await Promise.all([user.opened?.browser.close(), store?.close()])
    for (const { child, ended } of started.reverse()) {
      child.kill('SIGINT')
      await ended
    }
    await rm(directory, { recursive: true, force: true })
  })

  async function logIn({ accessKeyId, secretAccessKey }: Credentials, heading: string): Promise<void> {
    await user.page.goto('about:blank')
    await user.forgetSession()
    await user.page.goto(url)
    await user.field('Access key').fill(accessKeyId)
    await user.field('Secret key').fill(secretAccessKey)
    await user.page.keyboard.press('Enter')
    await user.page.getByRole('heading', { name: heading, exact: true }).waitFor()
  }

  async function post(path: string, body: object): Promise<unknown> {
    const options = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    return user.page.evaluate(`fetch('/api/${path}', ${JSON.stringify(options)}).then((answer) => answer.status)`)
  }

  async function userWith(name: string, ...Statement: object[]): Promise<Credentials> {
    await store.access.policies.put(name, { Version: '2012-10-17', Statement })
    return store.access.users.add(name, { policies: [name] })
  }

  /** Waits for the links and buttons of the page to be these. */
  async function offers(...names: string[]): Promise<void> {
    const shown = () => user.page.locator('main :is(a, button)').allTextContents()
    await until('the controls are shown', async () => (await shown()).length >= names.length)
    expect(await shown()).to.deep.equal(names)
    expect(await user.page.getByRole('alert').count()).to.equal(0)
    expect(await user.page.locator('main').textContent()).not.to.include('secrets')
  }

  const listing = (prefix: string): object =>
    allow('s3:ListBucket', 'home', { Condition: { StringLike: { 's3:prefix': prefix } } })
  const headings = ['Name ↑', 'Size', 'Modified (UTC)']

  it('starts a user with a prefix grant in its folder, where it uploads and shares', async () => {
    const key = await store.access.users.add('ann')
    await store.access.grant('ann', 'write', 'home/u/ann/')
    await logIn(key, 'u/ann/')
    await offers(
      'buckets',
      'Search',
      'Undo',
      'Revert to a time',
      'New folder',
      'Upload folder',
      'Upload files',
      'Download folder',
      ...headings,
      'note',
      'Download',
      'Delete',
    )
    await checkPage(user.page, 'u/ann/')
    await writeFile(join(directory, 'new.txt'), 'new')
    await user.page.locator('[type=file][multiple]').setInputFiles([join(directory, 'new.txt')])
    await user.follow('new.txt')
    await user.sees('Edit tags')
    await user.press('Share u/ann/new.txt')
    await user.submit()
    const link = new URL((await user.field('Link').getAttribute('value')) ?? '')
    expect(
      (await sendRaw(link.origin, { path: link.pathname + link.search }, await readFile(ca, 'utf8'))).text,
    ).to.equal('new')
    await user.visit(`${url}#/objects/home`)
    await offers('buckets', 'Settings', 'home/u/ann/')
    await checkPage(user.page, 'Your folders')
  })

  it("offers a group's reader no change, and lists several folders", async () => {
    const key = await store.access.users.add('reader')
    await store.access.groups.add('team', { users: ['reader'] })
    await store.access.groups.change('team', { grants: [{ level: 'read', place: 'home/team/' }] })
    await logIn(key, 'team/')
    await offers('buckets', 'Search', 'Download folder', ...headings, 'plan', 'Download')
    await user.tabTo('plan', 'Enter')
    await user.page.getByRole('heading', { name: 'Tags' }).waitFor()
    await offers('buckets', 'team/', 'Download', 'Share')
    await store.access.grant('reader', 'read', 'home/ci/')
    await user.follow('buckets')
    await user.page.getByRole('heading', { name: 'Buckets' }).waitFor()
    await offers('home/ci/', 'home/team/')
    await checkPage(user.page, 'Buckets')
  })

  it('follows a policy variable, a limited key and a right that only uploads', async () => {
    await logIn(
      await userWith('bob', allow('s3:GetObject', 'home/u/${aws:username}/*'), listing('u/${aws:username}/*')),
      'u/bob/',
    )
    await offers('buckets', 'Search', 'Download folder', ...headings, 'note', 'Download')
    await logIn(
      await store.access.keys.addOwn({ policy: { Statement: [allow('s3:GetObject', 'home/ci/*'), listing('ci/*')] } }),
      'ci/',
    )
    await offers('buckets', 'Search', 'Download folder', ...headings, 'log', 'Download')
    await logIn(await userWith('drop', allow('s3:PutObject', 'home/inbox/*')), 'Objects')
    await user.sees('You may upload to this folder, but not list it')
    await offers('buckets', 'New folder', 'Upload folder', 'Upload files')
  })

  it('reports the objects that a Deny keeps out of a download or a delete', async () => {
    const denies = [deny('s3:GetObject', 'home/u/eve/d/hidden'), deny('s3:DeleteObject', 'home/u/eve/d/keep')]
    await logIn(await userWith('eve', allow('s3:*', 'home/u/eve/*'), listing('u/eve/*'), ...denies), 'u/eve/')
    await user.press('Download u/eve/d/')
    await user.sees('Left out: 1 object')
    const [, bytes] = await user.saved(() => user.follow('Save as ZIP'))
    expect(Object.keys(unzipSync(bytes))).to.deep.equal(['d/a', 'd/keep'])
    await user.press('Close')
    await user.press('Delete u/eve/d/')
    await user.submit()
    await user.sees('Not deleted: 1 that you may not delete')
    expect((await store.listPage('home', { prefix: 'u/eve/' })).entries.map(({ key }) => key)).to.deep.equal([
      'u/eve/d/keep',
    ])
  })

  it('lets a user without holdfast:Undo restore what versioning keeps, and nothing that only undo keeps', async () => {
    await store.buckets.create('shared', { config: { versioning: 'Enabled' } })
    await store.admin.undo.set({ bucket: 'shared', periodMs: 86_400_000 })
    await store.put('shared', 'marked', 'kept by versioning')
    await store.delete('shared', 'marked')
    const { versionId } = await store.put('shared', 'purged', 'kept by undo')
    await store.remove('shared', [{ key: 'purged', versionId }])
    await logIn(await store.access.users.add('writer', { policies: ['readwrite'] }), 'Buckets')
    await user.follow('shared')
    await user.field('Show deleted').click()
    await user.press('Restore marked')
    await user.sees('You see only what versioning keeps')
    expect((await store.listPage('shared')).entries.map(({ key }) => key)).to.deep.equal(['marked'])
    expect(await post('undo/object', { bucket: 'shared', key: 'purged' })).to.equal(409)
    expect(await post('bucket/undo', { bucket: 'shared', period: 'off', confirm: true })).to.equal(403)
    await until('the browser has logged both refusals', () => user.opened.trouble.length === 2)
    ;(user.opened.trouble as string[]).length = 0
  })

  it('shows settings to a reader without controls, and refuses its changes', async () => {
    await logIn(await store.access.users.add('viewer', { policies: ['readonly'] }), 'Buckets')
    await user.follow('home')
    await user.follow('Settings')
    await user.sees('Object lock is off')
    await offers('buckets', 'home')
    const edit = { bucket: 'home', setting: 'objectLock', before: 'null', document: '{}' }
    expect([await post('bucket/review', edit), await post('bucket/setting', edit)]).to.deep.equal([403, 403])
    await post('selection/delete', { bucket: 'home', folder: 'ci/', versions: true })
    expect([
      (await store.head('home', 'ci/log')).size,
      (await store.buckets.get('home')).config.objectLock,
    ]).to.deep.equal([6, undefined])
    await until('the browser has logged both refusals', () => user.opened.trouble.length === 2)
    ;(user.opened.trouble as string[]).length = 0
  })
})
