/** The first day in the console of a `holdfast server`: a key for an application, an archive, and files back from it. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect, type Credentials, type Store } from '../../../src/main/index.ts'
import { newGetJob } from '../../../src/model/archive/get.ts'
import { aBrowser, checkPage } from '../../support/browser.ts'
import { ConsoleUser } from '../../support/console-user.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { sendRaw, signedHeaders } from '../../support/s3/requests.ts'
import { testMachines } from '../../support/server/machines.ts'

const jargon = /\b(raft|quorum|chunks?|stripes?|scrub\w*|parked|replicas?|meta nodes?|leader|follower)\b/gi
const views = [
  '',
  'archive',
  'access',
  'machines',
  'alerts',
  'incidents',
  'replication',
  'migrations',
  'volumes',
  'quotas',
  'keys',
]

for (const others of [[], ['b', 'c']]) {
  const isSingle = others.length === 0
  requires(aBrowser, 'unzip').describe(
    `real processes: the first day in the console, ${isSingle ? 'with --single' : 'on three machines'}`,
    () => {
      const machine = testMachines()
      const user = new ConsoleUser()
      let store: Store
      let root: Credentials

      const url = (view: string): string => `https://${machine('a').host}:${machine('a').port + 90}/#/${view}`
      const backup = '[aria-label="Backup"]'
      const count = (selector: string): Promise<number> => user.page.locator(selector).count()
      const read = async (bucket: string, key: string): Promise<string> =>
        Buffer.from(await (await store.get(bucket, key)).bytes()).toString()

      async function fill(fields: Readonly<Record<string, string>>): Promise<void> {
        for (const [label, text] of Object.entries(fields)) await user.field(label).fill(text)
      }

      async function getBack(fields: Readonly<Record<string, string>>): Promise<void> {
        await user.page
          .getByRole('button', { name: /^Get files back from/ })
          .first()
          .click()
        await fill(fields)
        await checkPage(user.page, /^Get files back from/)
        await user.submit()
      }

      before(async () => {
        await machine('a').start(isSingle ? ['--init', '--single'] : ['--init'])
        await Promise.all(others.map((name) => machine(name).start(machine('a').joinFlags())))
        await machine('a').untilHealthy(1 + others.length)
        store = await connect({ dir: machine('a').dir })
        root = await store.access.users.add('boss', { policies: ['admin'] })
        await store.buckets.create('photos')
        for (const key of ['2025/old', '2026/cat', '2026/dog']) await store.put('photos', key, key)
        await user.open()
        user.page.setDefaultTimeout(30_000)
        await user.visit(url(''))
        await fill({ 'Access key': root.accessKeyId, 'Secret key': root.secretAccessKey })
        await user.press('Log in')
      })

      afterEach(() => {
        // The browser logs each refused request.
        expect(user.opened.trouble.filter((line) => !line.startsWith('Failed to load resource'))).to.deep.equal([])
      })

      after(async () => {
        await user.opened?.browser.close()
        await store?.close()
      })

      it('shows nothing green under Backup while only the metadata has one', async () => {
        await machine('a').ok(`backup ${machine.path('meta.backup')}`)
        await user.sees('Names and settings only: saved')
        await user.sees('No backup')
        await checkPage(user.page, 'Backup')
        expect(await count(`${backup} .good`)).to.equal(0)
      })

      it('adds a directory after the master key is saved, and says that it shares the drive', async () => {
        const vault = machine.path('vault')
        mkdirSync(vault)
        await user.follow('Add an archive')
        await user.field('Directory').fill(vault)
        await user.submit()
        await user.sees('it has not been exported')
        await checkPage(user.page, 'Add an archive')
        await machine('a').ok('master-key export')
        await user.page.getByText('First save the master key').first().waitFor({ state: 'hidden' })
        await user.submit()
        await user.page.locator('dialog [role=alert]:has-text("--shared-filesystem")').waitFor()
        await user.page.getByText('More options').click()
        await user.page.locator('[name=sharedFilesystem]').click()
        await checkPage(user.page, 'Add an archive')
        await user.submit()
        await user.untilClosed()
        await user.sees('A restore needs this directory and the master key')
        await user.sees(/^1 point$/)
        await user.sees(/Not protected: archive main is (on the same drive|in memory)/)
        await checkPage(user.page, /^Archive main/)
      })

      it('gets a folder and a removed bucket back from a point', async () => {
        await store.delete('photos', '2026/cat')
        await getBack({ Bucket: 'photos', Folder: '2026/', 'New bucket': 'photos' })
        await user.sees(/bucket photos exists/)
        if ((await count('dialog')) > 0) await user.page.keyboard.press('Escape')
        await getBack({ Bucket: 'photos', Folder: '2026/', 'New bucket': 'back' })
        await user.sees('Brought 2 versions')
        await checkPage(user.page, 'Operations')
        expect(await read('back', '2026/cat')).to.equal('2026/cat')

        for (const key of ['2025/old', '2026/dog']) await store.delete('photos', key)
        await store.buckets.delete('photos')
        await getBack({ Bucket: 'photos', 'New bucket': 'photos' })
        await user.follow('Open bucket photos')
        await user.sees('2025/')
        expect(await read('photos', '2025/old')).to.equal('2025/old')
      })

      it('shows the result of a restore whose session has ended', async () => {
        const spec = { archive: 'main', point: 'latest', source: 'photos/2025/', isVolume: false }
        await store.admin.jobs.create(newGetJob('earlier', spec))
        await user.visit(url('archive'))
        await user.press('Show the result for earlier')
        await checkPage(user.page, 'Restores')
        await user.submit()
        await user.sees(/Brought 1 version .* into bucket earlier/)
      })

      it('makes a point and tests a restore, and still calls a copy on the same drive no backup', async () => {
        await user.follow('Archive')
        await user.press('Make a point in main')
        await user.submit()
        await user.sees(/^2 points$/)
        await user.press('Test a restore from main')
        await user.submit()
        await user.sees(/the rehearsal of point \w+ passed/)
        await user.follow('Overview')
        await user.sees('No backup')
        expect(await count(`${backup} .good`)).to.equal(0)
      })

      it('adds an S3 store, gets files back from it, and removes an archive', async () => {
        const other = machine('store')
        await other.start(['--init', '--single'])
        await other.ok('mb vault')
        const { endpoint, accessKeyId, secretAccessKey } = other.file.s3!
        await user.follow('Archive')
        await user.press('Remove archive main')
        await user.submit()
        await user.sees('This cluster has no archive')
        await user.follow('Add an archive')
        await user.field('Where').selectOption('s3')
        await user.page.getByText('More options').click()
        await fill({
          Address: `${endpoint}/vault`,
          'Access key': accessKeyId,
          'Secret key': 'a-wrong-secret',
          'CA certificate': readFileSync(other.file.security!.ca, 'utf8'),
        })
        await user.submit()
        await user.page.locator('dialog [role=alert]').waitFor()
        await checkPage(user.page, 'Add an archive')
        await fill({ 'Secret key': secretAccessKey })
        await user.submit()
        await user.sees(/^1 point$/)
        await getBack({ Bucket: 'photos', 'New bucket': 'from-store' })
        await user.sees('into bucket from-store.')
        await checkPage(user.page, /^Archive main/)
        expect(await read('from-store', '2026/dog')).to.equal('2026/dog')
        expect(await user.page.evaluate('document.body.innerHTML')).not.to.include(secretAccessKey)
      })

      it('gives a new key with a folder that a client can use, and copies without navigator.clipboard', async () => {
        await user.follow('Access')
        await user.press('Add user')
        await user.field('Name').fill('app')
        await user.field('Policy').selectOption('readwrite')
        await user.submit()
        const [, zip] = await user.saved(() => user.press('Download the folder for an application'))
        await checkPage(user.page, 'Add user')
        const [accessKeyId = '', secretAccessKey = '', endpoint = ''] = await user.page
          .locator('.secret code')
          .allTextContents()
        const [, ca] = await user.saved(() => user.press('Download the CA'))

        await user.page.evaluate(`Object.defineProperty(navigator, 'clipboard', { value: undefined })`)
        await user.press('Copy the secret key')
        await user.sees('Copied')
        await user.press('Close')
        await user.press('Add user')
        await user.field('Name').click()
        await user.page.keyboard.press('Control+v')
        expect(await user.page.evaluate('document.activeElement.value')).to.equal(secretAccessKey)
        await user.press('Cancel')

        writeFileSync(machine.path('app.zip'), zip)
        execFileSync('unzip', ['-q', machine.path('app.zip'), '-d', machine.path('')])
        const folder = machine.path('holdfast-app')
        await machine('a').ok(`user add other --save ${machine.path('other')}`)
        const modesOf = (path: string): unknown =>
          readdirSync(path).map((name) => [name, statSync(join(path, name)).mode])
        expect(modesOf(folder)).to.deep.equal(modesOf(machine.path('other')))
        const script = '. "$0/env"; printf "%s\\n" "$AWS_ENDPOINT_URL" "$AWS_SECRET_ACCESS_KEY" "$AWS_CA_BUNDLE"'
        const [address, secret, bundle = ''] = execFileSync('bash', ['-c', script, folder], { encoding: 'utf8' }).split(
          '\n',
        )
        expect([address, secret]).to.deep.equal([endpoint, secretAccessKey])
        for (const trusted of [ca.toString(), readFileSync(bundle, 'utf8')]) {
          const request = { method: 'GET', path: '/photos/2026/dog' }
          const headers = await signedHeaders(endpoint, { accessKeyId, secretAccessKey }, request)
          expect((await sendRaw(endpoint, { ...request, headers }, trusted)).status).to.equal(200)
        }
        expect(zip.includes(machine('a').file.s3?.secretAccessKey ?? '')).to.equal(false)
        const logs = join(machine('a').dir, 'logs')
        for (const name of readdirSync(logs))
          expect(readFileSync(join(logs, name)).includes(secretAccessKey), name).to.equal(false)
      })

      it('fits each view on a phone, in plain words', async () => {
        await until('the cluster is healthy', async () => (await store.admin.status()).verdict === 'healthy')
        for (const view of views) {
          await user.visit(url(view))
          await user.page.locator('.panel').first().waitFor()
          await checkPage(user.page, /./)
          // The cluster words the health codes. Closed disclosures are not part of `innerText`.
          const text = await user.page.evaluate(`(document.querySelector('.codes')?.remove(), document.body.innerText)`)
          expect(String(text).match(jargon), view).to.equal(null)
          expect(await user.page.evaluate(`document.querySelector('.top').offsetHeight`)).to.be.below(100)
        }
        await user.press('More')
        await checkPage(user.page, 'My keys')
        await user.follow('Drills')
        await checkPage(user.page, 'Drills')
      })
    },
  )
}
