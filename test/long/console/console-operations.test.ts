/**
 * The overview and the operations of the console, on `holdfast server` machines. The browser has the width of a phone, and
 * every step uses the keyboard alone. The cluster is its own remote: rules and migrations connect its buckets.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { connect, type Credentials, type Store } from '../../../src/main/index.ts'
import { httpReceiver } from '../../support/alerts/receivers.ts'
import { aBrowser, type BrowserPage, checkPage, type Opened, openBrowser } from '../../support/browser.ts'
import { Keyboard } from '../../support/keyboard.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'
import { untilDisks } from '../../support/server/disks.ts'

requires(aBrowser).describe('real processes: operations in the console', () => {
  const machine = testMachines()
  const http = httpReceiver()
  let store: Store
  let opened: Opened
  let page: BrowserPage
  let keys: Keyboard
  let root: Credentials
  let ca: string

  const see = (text: string | RegExp) => page.getByText(text).first().waitFor()
  const textOf = async (panel: string) => (await page.locator(`section[aria-label="${panel}"]`).textContent()) ?? ''
  const keyFields = ({ accessKeyId, secretAccessKey }: Credentials) => ({
    'Access key': accessKeyId,
    'Secret key': secretAccessKey,
  })
  const consoleUrl = (): string => `https://${machine('a').host}:${machine('a').port + 90}/`
  const s3Url = (bucket: string): string => `${machine('a').file.s3?.endpoint}/${bucket}`
  const has = (bucket: string, key: string) => until(`${bucket} has ${key}`, () => store.stat(bucket, key))

  async function logIn(key: Credentials): Promise<void> {
    await page.getByRole('heading', { name: 'Log in to Holdfast' }).waitFor()
    await keys.fill(keyFields(key))
    await keys.press('Log in')
  }

  async function open(view: string): Promise<void> {
    // On a phone, all but the first views are behind a button.
    await page.locator('.top nav').waitFor()
    if ((await page.locator(`.others a:text-is("${view}")`).count()) > 0) {
      if ((await page.locator('.others.open').count()) === 0) await keys.press('More')
    }
    await keys.follow(view)
    await page.getByRole('heading', { name: view, exact: true }).first().waitFor()
  }

  before(async () => {
    await machine('a').start(['--init'])
    store = await connect({ dir: machine('a').dir })
    ca = readFileSync(machine('a').file.security?.ca ?? '', 'utf8')
    root = await store.access.users.add('root', { policies: ['admin'] })
    for (const bucket of ['photos', 'offsite', 'docs', 'docs-copy']) await store.buckets.create(bucket)
    await store.put('photos', 'cat', new Uint8Array(3 * 2 ** 20))
    opened = await openBrowser()
    page = opened.page
    page.setDefaultTimeout(30_000)
    keys = new Keyboard(page)
    await page.goto(consoleUrl())
  })

  afterEach(async function () {
    // One failure must not leave its dialog in the way of the next test.
    if (this.currentTest?.state === 'failed') await page.keyboard.press('Escape')
    // The browser logs each refused request.
    expect(opened.trouble.filter((line) => !line.startsWith('Failed to load resource'))).to.deep.equal([])
    if (this.currentTest?.state === 'passed') {
      expect(await page.evaluate('document.body.innerHTML')).not.to.include(root.secretAccessKey)
    }
  })

  after(async () => {
    await opened?.browser.close()
    await store?.close()
    expect(machine('a').running.output()).not.to.include(root.secretAccessKey)
  })

  it('has the history from before the first login', async () => {
    await until('there are samples', async () => (await store.admin.history()).recent.length >= 2)
    const loginMs = Date.now()
    await logIn(root)
    await see(/free of/)
    await checkPage(page, 'Capacity')
    const oldestMs = await page.evaluate(`fetch('/api/history').then((r) => r.json()).then((h) => h.points[0].atMs)`)
    expect(oldestMs).to.be.below(loginMs - 9000)
    expect(await textOf('Capacity')).to.match(/less than a minute of history|in \d+ minutes? of history/)
    expect(await textOf('Can lose now')).to.include('no disk, no machine, no zone')
  })

  it('adds, tests and removes an alert target, and mutes a code', async () => {
    await open('Alerts')
    await see('a failure sends no message')
    await keys.press('Add a URL')
    await keys.fill({ Name: 'chat', URL: http.url('/missing') })
    await keys.press('Test and save')
    await see(/status 404/)
    await keys.fill({ URL: http.url('/SECRET') })
    await keys.press('Test and save')
    await see('the test from machine a was accepted')
    await keys.press('Test chat')
    await keys.press('Test')
    await see('Test alert target chat')
    await until('both tests have arrived', () => http.bodies('/SECRET').length === 2)
    await keys.press('Mute a code')
    await keys.press('Mute')
    await checkPage(page, 'Mutes')
    expect(await page.evaluate('document.body.innerHTML')).not.to.include('SECRET')
    await keys.press('Remove chat')
    await keys.press('Remove')
    await see('a failure sends no message')
  })

  it('adds machines with a token, and sees them arrive', async () => {
    await open('Machines')
    await keys.press('Add a machine')
    await keys.fill({ 'Number of machines': '3' })
    await keys.press('Create token')
    await see('Waiting for a machine')
    const [token = '', command = ''] = await page.locator('.secret code').allTextContents()
    const { host, port } = machine('a')
    expect(command).to.equal(`holdfast server --join ${host}:${port} --token-file FILE --data DIR --disk DIR`)
    writeFileSync(machine.path('token'), token)
    await Promise.all(['b', 'c'].map((name) => machine(name).start(machine('a').joinFlags(machine.path('token')))))
    await see('Machine b has joined, and is up')
    await see('Machine c has joined, and is up')
    await checkPage(page, 'Add a machine')
    await keys.confirm('Close')
    await machine('a').untilHealthy(3)
    await see('2 of 3')
    await checkPage(page, 'Valid join tokens')
    expect(await page.evaluate('document.body.innerHTML')).not.to.include(token)
    const made = async () => (await store.admin.tokens.list()).find(({ usesMax }) => usesMax === 3)
    await keys.press(`Revoke token ${(await made())?.id}`)
    await keys.confirm('Revoke')
    expect((await made())?.state).to.equal('revoked')
  })

  it('manages a group', async () => {
    await store.access.users.add('ann')
    await open('Access')
    await keys.press('Add group')
    await keys.fill({ Name: 'dev' })
    await keys.confirm('Add')
    await keys.follow('dev')
    await keys.press('Add member')
    await keys.choose('User', 'ann')
    await keys.confirm('Add')
    await keys.press('Add grant')
    await keys.fill({ Bucket: 'docs/dev/' })
    await keys.confirm('Grant')
    await keys.press('Attach policy')
    await keys.choose('Policy', 'monitor')
    await keys.confirm('Attach')
    await page.getByRole('button', { name: 'Detach monitor' }).waitFor()
    await checkPage(page, 'Group dev')
    expect(await store.access.groups.get('dev')).to.deep.include({
      members: ['ann'],
      policies: ['monitor'],
      grants: [{ level: 'read', bucket: 'docs', prefix: 'dev/' }],
    })
    await keys.press('Detach monitor')
    await keys.confirm('Detach')
    await keys.press('Remove member ann')
    await keys.confirm('Remove')
    await keys.press('Remove group dev')
    await keys.confirm('Remove')
    await see('A group gives policies')
    expect(await store.access.groups.list()).to.deep.equal([])
  })

  it('creates, resizes, snapshots, clones and deletes volumes', async () => {
    const sizes = async () => (await store.volumes.list()).map(({ name, size }) => `${name} ${size / 2 ** 30}`)
    await open('Volumes')
    await keys.press('Create volume')
    await keys.fill({ Name: 'vm1', Size: 'large' })
    await keys.press('Create')
    await see('is not a size')
    await keys.fill({ Size: '1GiB' })
    await keys.confirm('Create')
    await keys.press('Snapshot of vm1')
    await keys.fill({ 'Name of the snapshot': 'monday' })
    await keys.confirm('Create')
    await keys.press('Resize vm1')
    await keys.fill({ 'New size': '2GiB' })
    await keys.confirm('Resize')
    await keys.press('Clone vm1@monday')
    await keys.fill({ 'Name of the clone': 'vm2' })
    await keys.confirm('Clone')
    await see('vm2')
    await checkPage(page, 'Volumes')
    expect(await sizes()).to.have.members(['vm1 2', 'vm1@monday 1', 'vm2 1'])
    await keys.press('Delete vm1@monday')
    await keys.confirm('Delete')
    expect(await sizes()).to.deep.equal(['vm1 2', 'vm2 1'])
  })

  it('restores a deleted volume, rolls it back and schedules its snapshots', async () => {
    await store.volumes.create('vm3', { size: 2 ** 20 })
    await store.volumes.snapshot('vm3', 'small')
    await store.volumes.resize('vm3', 2 ** 21)
    await open('Volumes')
    await see('vm3@small')
    await keys.press('Delete vm3')
    await keys.confirm('Delete')
    await see('undo keeps it until')
    await page.getByRole('heading', { name: 'Removed volumes' }).waitFor()
    await checkPage(page, 'Volumes')
    const [removed] = await store.volumes.expiring({ volume: 'vm3' })
    await keys.press(`Restore ${removed?.name}`)
    await keys.confirm('Restore')
    expect(await store.volumes.info('vm3')).to.include({ size: 2 ** 21 })
    await keys.press('Roll back to vm3@small')
    await keys.confirm('Roll back')
    await see('to undo this: roll back to vm3@before-')
    await keys.press('Schedule snapshots of vm3')
    await keys.fill({ 'Take one every': '1h', 'Keep each for': '2d' })
    await keys.confirm('Save')
    const schedule = { everyMs: 3_600_000, keepMs: 48 * 3_600_000 }
    expect(await store.volumes.info('vm3')).to.deep.include({ size: 2 ** 20, schedule })
    await see('every 1h, kept 2d')
    await keys.follow('every 1h, kept 2d')
    await page.getByRole('heading', { name: 'Snapshots that expire' }).waitFor()
    await checkPage(page, 'Volumes')
  })

  it('adds, pauses, resumes and verifies an off-site rule', async () => {
    await open('Replication')
    await keys.press('Copy to an S3 store')
    await keys.fill({ Bucket: 'photos', Destination: s3Url('offsite'), ...keyFields(root) })
    await keys.expand('More options')
    await keys.fill({ 'CA certificate': machine('a').file.security?.ca ?? '' })
    await keys.press('Add rule')
    await see('paste its PEM text')
    await checkPage(page, 'Copy to an S3 store')
    await keys.fill({ 'CA certificate': ca })
    await keys.confirm('Add rule')
    await has('offsite', 'cat')
    await keys.press('Pause the rule of photos')
    await keys.confirm('Pause')
    await store.put('photos', 'dog', 'woof')
    await page.getByRole('cell', { name: '4 B' }).waitFor()
    await keys.press('Resume the rule of photos')
    await keys.confirm('Resume')
    await has('offsite', 'dog')
    await keys.press('Verify the copy of photos')
    await keys.confirm('Verify')
    await see(/compared 2 versions .*: no differences/)
  })

  it('adds a rule to a cluster, and lists the parked changes of a rule', async () => {
    const { host, port } = machine('a')
    await keys.press('Copy to a cluster')
    await keys.fill({ Bucket: 'docs', 'Other cluster': `${host}:${port}`, 'Bucket there': 'docs-copy' })
    await keys.fill({ ...keyFields(root), 'CA certificate': ca })
    await keys.confirm('Add rule')
    await store.put('docs', 'plan', 'x')
    await has('docs-copy', 'plan')
    const deny = { Effect: 'Deny', Principal: '*', Action: 's3:PutObject', Resource: 'arn:aws:s3:::offsite/<b>*' }
    const policy = JSON.stringify({ Version: '2012-10-17', Statement: [deny] })
    await store.buckets.configure('offsite', { policy })
    await store.put('photos', '<b>denied', 'x')
    await page.getByRole('button', { name: 'Changes of photos that were not copied' }).waitFor()
    await checkPage(page, 'Replication')
    await keys.press('Changes of photos that were not copied')
    await see('<b>denied')
    await checkPage(page, 'Changes of photos that were not copied')
    await keys.confirm('Close')
  })

  it('plans, starts, verifies, finishes and cancels migrations', async () => {
    const start = async (bucket: string): Promise<void> => {
      await keys.press('Start a migration')
      await keys.fill({ Source: s3Url('photos'), ...keyFields(root), 'Bucket here': bucket })
      await keys.expand('More options')
      await keys.fill({ 'CA certificate': ca })
      await keys.press('Show the plan')
      await page.locator('dialog .output:has-text("It fits")').waitFor()
      await checkPage(page, 'Start a migration')
      expect((await store.buckets.list()).map(({ name }) => name)).not.to.include(bucket)
      await keys.confirm('Start')
      await page.locator(`section[aria-label="${bucket}"]:has-text("waits for its next pass")`).waitFor()
    }
    await open('Migrations')
    await start('moved')
    await keys.press('Verify the migration of moved')
    await keys.tick(/bytes of both sides/)
    await keys.confirm('Verify')
    await see('0 differences in 3 versions')
    await checkPage(page, 'Operations')
    await keys.press('Finish the migration of moved')
    await keys.confirm('Finish')
    await see('and is now writable')
    await store.put('moved', 'new', 'x')
    await keys.press('Dismiss: Finish the migration of moved')
    await page.getByText('and is now writable').waitFor({ state: 'hidden' })
    await start('second')
  })

  it('leads the overview with the backup, what can be lost, capacity and the copies', async () => {
    await machine('a').ok(`backup ${machine.path('meta.backup')}`)
    await keys.follow('Overview')
    await see('migration second')
    await until('the backup shows', async () => (await textOf('Backup')).includes('Taken'))
    await checkPage(page, 'Machines')
    const titles = await page.locator('.panel h2').allTextContents()
    expect(titles.slice(0, 4)).to.deep.equal(['Backup', 'Can lose now', 'Capacity', 'Copies and their lag'])
    expect(await textOf('Copies and their lag'))
      .to.include('docs-copy')
      .and.include(s3Url('offsite'))
    expect(await textOf('Can lose now')).to.include('1 disk, 1 machine')
    expect(await textOf('machine b')).to.match(/metadata .*S3 .*storage .*disk \d/)
  })

  it('cancels a migration and removes rules', async () => {
    await open('Migrations')
    await keys.press('Cancel the migration of second')
    await keys.confirm('Cancel the migration')
    await see('No migration is running')
    await open('Replication')
    for (const bucket of ['docs', 'photos']) {
      await keys.press(`Remove the rule of ${bucket}`)
      await keys.confirm('Remove')
    }
    await see('No bucket of this cluster has a rule')
    await store.put('docs-copy', 'writable', 'x')
  })

  it('replaces a disk', async () => {
    const next = machine.path('b-next')
    await open('Machines')
    await keys.press(`Replace disk b:${machine('b').disk}`)
    await keys.fill({ 'Path of the new drive': next })
    await keys.tick(/Accept the filesystem/)
    await checkPage(page, /Replace disk b/)
    await keys.confirm('Replace')
    await see(/is being drained/)
    await untilDisks(machine('b'), [next])
    await machine('b').untilHealthy(3)
  })

  it('maintains and activates a machine, shows its failure in one statement, and removes it', async () => {
    const stateOf = async () => (await store.admin.machines.list()).machines.find(({ name }) => name === 'c')?.state
    await open('Machines')
    await keys.press('Maintenance of machine c')
    await keys.confirm('Start maintenance')
    expect(await stateOf()).to.equal('maintenance')
    await keys.press('Activate machine c')
    await keys.confirm('Activate')
    await until('it is up', async () => (await stateOf()) === 'up')
    await machine('c').kill()
    await keys.follow('Overview')
    await see(/is down.*no further meta node may fail/)
    await checkPage(page, /Degraded|At risk/)
    expect(await page.locator('[aria-label="Can lose now"] .headline').textContent()).to.include('no disk, no machine')
    await until('it is down', async () => (await stateOf()) === 'down')
    await open('Machines')
    await keys.press('Remove machine c')
    await keys.tick(/Accept less redundancy/)
    await checkPage(page, 'Remove machine c')
    await keys.confirm('Remove')
    await see('machine c is removed')
    expect(await stateOf()).to.equal(undefined)
  })

  it('starts a user without the right to the status in Objects, and lets the user manage own keys', async () => {
    const bob = await store.access.users.add('bob', { policies: ['readonly'] })
    await keys.press('Log out')
    await page.getByRole('heading', { name: 'Log in to Holdfast' }).waitFor()
    await page.goto('about:blank')
    const failures = opened.trouble.length
    await page.goto(consoleUrl())
    await logIn(bob)
    await page.getByRole('link', { name: 'photos', exact: true }).waitFor()
    expect(await page.locator('[aria-current=page]').textContent()).to.equal('Objects')
    await open('My keys')
    await keys.press('Create key')
    await keys.fill({ Label: 'backup', 'Key expires after': '7d' })
    await keys.press('Create')
    const id = (await page.locator('.secret code').first().textContent()) ?? ''
    await keys.confirm('Close')
    const entry = async () => (await store.access.keys.list('bob')).find(({ accessKeyId }) => accessKeyId === id)
    await keys.press(`Disable ${id}`)
    await keys.confirm('Disable')
    expect(await entry()).to.include({ label: 'backup', disabled: true })
    await checkPage(page, 'My keys')
    await keys.press(`Enable ${id}`)
    await keys.confirm('Enable')
    expect((await entry())?.disabled).to.equal(undefined)
    await keys.press(`Revoke ${id}`)
    await keys.confirm('Revoke')
    expect([await entry(), opened.trouble.slice(failures)]).to.deep.equal([undefined, []])
  })
})
