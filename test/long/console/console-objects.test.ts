/** Daily work with objects and bucket settings in a real browser, at phone width. */

import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { unzipSync } from 'fflate'
import { type ConsoleServer, serveConsole } from '../../../src/main/commands/console.ts'
import type { Store } from '../../../src/main/index.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { aBrowser, checkPage } from '../../support/browser.ts'
import { ConsoleUser } from '../../support/console-user.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { useGateway } from '../../support/s3/gateway.ts'

/** Two by one pixels. */
const gif = Buffer.from('R0lGODlhAgABAIAAABxnWLBWHCwAAAAAAgABAAACAkQKADs=', 'base64')

requires(aBrowser).describe('long: objects and buckets in the console', () => {
  const kit = useGateway({ metaFlags: { 'lifecycle-day': '1s' } })
  const user = new ConsoleUser()
  /** Methods that replace those of the console's client. */
  let replaced: Partial<Store>
  let server: ConsoleServer
  let bucket: string

  before(async () => {
    const store = new Proxy(kit.store, {
      get: (real, name) => Reflect.get(replaced ?? {}, name) ?? Reflect.get(real, name),
    })
    server = await serveConsole(store, { host: '127.0.0.1', ports: [0] })
    await user.open()
  })
  beforeEach(async () => {
    replaced = {}
    bucket = await kit.bucket()
  })
  afterEach(() => {
    expect(user.opened.trouble.filter((line) => !line.startsWith('Failed to load resource'))).to.deep.equal([])
  })
  after(async () => {
    await user.opened?.browser.close()
    await server?.close()
  })

  const put = (key: string, body: string | Uint8Array = key, options = {}) => kit.store.put(bucket, key, body, options)
  const keys = async (): Promise<string[]> => (await kit.store.listPage(bucket)).entries.map(({ key }) => key)
  const config = async () => (await kit.store.buckets.get(bucket)).config

  async function openFolder(): Promise<void> {
    await user.visit(`${server.url}#/objects/${bucket}`)
    await user.page.getByRole('heading', { name: bucket }).waitFor()
  }

  async function openSettings(): Promise<void> {
    await openFolder()
    await user.tabTo('Settings', 'Enter')
    await user.page.getByRole('heading', { name: 'Lifecycle' }).waitFor()
  }

  /** Replaces the listing with that of a large folder, whose largest object is in the middle. */
  function fakeFolder(count = 100_000): void {
    const entryAt = (at: number) => ({
      key: `k${1_000_000 + at}`,
      size: at === 54_321 ? 2 ** 30 : at % 977,
      modifiedMs: at,
    })
    const startOf = (after = ''): number => (after === '' ? 0 : Number(after.slice(1)) - 999_999)
    const list = async function* (_bucket: string, { after }: { after?: string }) {
      for (let at = startOf(after); at < count; at++) yield { isPrefix: false, bucket, ...entryAt(at) }
    }
    replaced = { list } as unknown as Store
  }

  it('sorts, selects, downloads and deletes by keyboard', async () => {
    await Promise.all([put('trip/a.txt'), put('trip/day 1/b.txt'), put('large.bin', 'x'.repeat(5000)), put('keep.txt')])
    await openFolder()
    await user.tabTo('Size', 'Enter')
    await user.sees('Sorted all 3.')
    expect(await user.names()).to.deep.equal(['trip/', 'large.bin', 'keep.txt'])
    await user.tabTo('Select trip/', 'Space')
    await user.tabTo('Select large.bin', 'Space')
    await checkPage(user.page, bucket)
    await user.tabTo('Download the selection', 'Enter')
    await user.sees('3 objects, 4.9 KiB')
    await checkPage(user.page, 'Download 2 selected items')
    const [name, bytes] = await user.saved(() => user.tabTo('Save as ZIP', 'Enter'))
    expect([name, ...Object.keys(unzipSync(bytes))]).to.deep.equal([
      `${bucket}.zip`,
      'large.bin',
      'trip/a.txt',
      'trip/day 1/b.txt',
    ])
    await user.page.keyboard.press('Escape')
    await user.tabTo('Delete the selection', 'Enter')
    await user.sees('This deletes 3 objects')
    await user.sees('deleted permanently: undo is off')
    await user.tabTo('Delete', 'Enter')
    await user.sees('Finished: 3 objects deleted')
    await user.tabTo('Close', 'Enter')
    await user.sees('Sorted all 1.')
    expect(await keys()).to.deep.equal(['keep.txt'])
  })

  it('uploads dropped files and folders, and a chosen folder', async () => {
    const root = join(kit.cluster.directory, 'dropped')
    // A browser reads a directory 100 entries at a time.
    const paths = ['album/deep/猫.txt', ...Array.from({ length: 105 }, (_, at) => `album/p${100 + at}`), 'loose.txt']
    for (const path of [...paths, 'chosen/in/it']) {
      await mkdir(dirname(join(root, path)), { recursive: true })
      await writeFile(join(root, path), path)
    }
    await openFolder()
    await user.drop([join(root, 'album'), join(root, 'loose.txt')], async () => {
      await user.sees(`upload them to ${bucket}/`)
      await checkPage(user.page, bucket)
    })
    await user.sees('107 of 107 stored')
    expect(await keys()).to.deep.equal(paths)
    await user.page.locator('[webkitdirectory]').setInputFiles([join(root, 'chosen')])
    await user.page.getByRole('link', { name: 'chosen/', exact: true }).waitFor()
    await checkPage(user.page, 'Uploads')
    expect(await (await kit.store.get(bucket, 'chosen/in/it')).text()).to.equal('chosen/in/it')
  })

  it('keeps the name of a file that is uploaded at a prefix without a slash, as a grant may have', async () => {
    const path = join(kit.cluster.directory, 'report.txt')
    await writeFile(path, 'text')
    await user.visit(`${server.url}#/objects/${bucket}/ann`)
    await user.page.locator('[type=file][multiple]').setInputFiles([path])
    await user.sees('1 of 1 stored')
    expect(await keys()).to.deep.equal(['ann/report.txt'])
  })

  it('fails the download of a folder visibly if an object cannot be read', async () => {
    await Promise.all([put('d/a', new Uint8Array(2 ** 20)), put('d/b')])
    replaced = {
      get: (name, key, options) =>
        key === 'd/b' ? Promise.reject(new StoreError('DATA_LOST', 'no replica')) : kit.store.get(name, key, options),
    }
    await openFolder()
    await user.press('Download d/')
    expect(await user.saved(() => user.follow('Save as ZIP')).catch(String)).to.match(/download.path: canceled|failed/i)
  })

  it('explains versioning, reports locked versions, and stops on request', async () => {
    await kit.store.buckets.configure(bucket, { versioning: 'Enabled', objectLock: {} })
    await Promise.all([put('a/held', 'x', { legalHold: true }), put('a/free'), put('b/1'), put('c/1')])
    await openFolder()
    await user.press('Delete a/')
    await user.sees('The bucket has versioning, so the data stays')
    await checkPage(user.page, 'Delete a/')
    await user.field('Delete all versions too').click()
    expect(await user.page.locator('dialog .trouble').textContent()).to.include('objects that were deleted before')
    await user.submit()
    await user.sees('Not deleted: 1 under object lock')
    await checkPage(user.page, 'Delete a/')
    await user.press('Close')

    let resume = (): void => undefined
    const stopped = new Promise<void>((resolve) => (resume = resolve))
    replaced = { remove: (...parameters) => stopped.then(() => kit.store.remove(...parameters)) }
    for (const name of ['b/', 'c/']) await user.field(`Select ${name}`).click()
    await user.press('Delete the selection')
    await user.submit()
    await user.press('Stop')
    resume()
    await user.sees('Stopped: 1 object deleted')
    expect(await keys()).to.deep.equal(['a/held', 'c/1'])
  })

  it('previews an image, and shows hostile SVG and HTML as text that never runs', async () => {
    const script = '<script>document.title = "ran"; fetch("/ran")</script>'
    const hostile = {
      'evil.svg': [`<svg xmlns="http://www.w3.org/2000/svg" onload="fetch('/ran')">${script}</svg>`, 'image/svg+xml'],
      'evil.html': [`<!doctype html><img src="/ran" onerror="document.title = 'ran'">${script}`, 'text/html'],
    }
    const asked: string[] = []
    user.page.on('request', (request) => asked.push(new URL(request.url()).pathname))
    for (const [key, [text = '', contentType]] of Object.entries(hostile)) {
      await put(key, text, { contentType })
      await user.visit(`${server.url}#/object/${bucket}/${key}`)
      expect(await user.page.locator('pre.document').textContent()).to.equal(text)
      await checkPage(user.page, 'Preview')
      expect(await user.page.locator('main :is(img, script, iframe, object, embed)').count()).to.equal(0)
      for (const path of ['preview', 'preview/image']) {
        await user.page.goto(`${server.url}api/${path}?bucket=${bucket}&key=${key}`)
        expect(await user.page.evaluate('[document.contentType, document.title]')).to.deep.equal([
          'application/json',
          '',
        ])
      }
    }
    expect(asked).not.to.include('/ran')
    await put('dots', gif)
    await user.visit(`${server.url}#/object/${bucket}/dots`)
    await until('the image is shown', async () => (await user.page.evaluate('document.images[0]?.naturalWidth')) === 2)
  })

  it('edits tags and shares by keyboard, without a configured gateway', async () => {
    await put('a.txt', 'text', { tags: { old: '1', kept: '2' } })
    await user.visit(`${server.url}#/object/${bucket}/a.txt`)
    await user.sees('Edit tags')
    await user.tabTo('Edit tags', 'Enter')
    const first = await user.page.evaluate('document.querySelector(".tag input").value')
    await user.tabTo(`Remove tag ${first === 'old' ? 1 : 2}`, 'Enter')
    await user.tabTo('Add a tag', 'Enter', 'n', 'Tab', 'v')
    await checkPage(user.page, 'Tags of a.txt')
    await user.page.keyboard.press('Enter')
    await user.untilClosed()
    expect((await kit.store.head(bucket, 'a.txt')).tags).to.deep.equal({ kept: '2', n: 'v' })
    await user.tabTo('Share a.txt', 'Enter')
    await user.field('Access key').fill(kit.keys.main.accessKeyId)
    await user.field('Secret key').fill(kit.keys.main.secretAccessKey)
    await user.tabTo('Make link', 'Enter')
    expect(await (await fetch((await user.field('Link').getAttribute('value')) ?? '')).text()).to.equal('text')
  })

  it('offers only names and chunks on a read-only console', async () => {
    await put('a.txt')
    const readOnly = await serveConsole(kit.store, { host: '127.0.0.1', ports: [0], names: ['console.test'] })
    try {
      await user.visit(`${readOnly.url}#/objects/${bucket}`)
      await user.follow('a.txt')
      await user.sees('Where it is stored')
      expect(await user.page.locator('main :is(a, button)').allTextContents()).to.deep.equal([
        'buckets',
        bucket,
        'Explain',
      ])
    } finally {
      await readOnly.close()
    }
  })

  it('pages and sorts 100,000 keys with a small page, and says when an order is partial', async () => {
    fakeFolder()
    await openFolder()
    await user.press('Next')
    await user.sees('101 to 200')
    expect((await user.names())[0]).to.equal('k1000100')
    await user.press('Size')
    await user.sees('Sorted all 100,000.')
    expect((await user.names())[0]).to.equal('k1054321')
    await checkPage(user.page, bucket)
    await user.field('Select all on this page').click()
    await user.press('Next')
    await user.sees('101 to 200')
    await user.field('Select all on this page').click()
    await user.sees('200 selected')
    expect(await user.page.evaluate('document.querySelectorAll("*").length')).to.be.below(1500)
    fakeFolder(200_001)
    await openFolder()
    await user.press('Modified (UTC)')
    await user.sees('Sorted only the first 200,000 by name')
  })

  it('shows by keyboard what a lifecycle rule would delete, and keeps what the form does not know', async () => {
    const tags = { temp: 'yes' }
    await Promise.all([put('logs/a', 'x', { tags }), put('logs/b'), put('other')])
    const known = { id: 'tagged', enabled: false, filter: { tags, sizeBelow: 100 }, expireDays: 1 }
    await kit.store.buckets.configure(bucket, { lifecycle: [known] })
    const all = [{ id: 'all', enabled: true, filter: {}, expireDays: 1 }]
    await until(
      'all are due',
      async () => (await kit.store.buckets.previewLifecycle(bucket, all)).groups[0]?.count === 3,
    )
    await openSettings()
    await user.tabTo('Add lifecycle rule', 'Enter')
    await user.tabTo('Prefix (empty: all objects)', 'l', 'o', 'g', 'Tab', '1', 'Enter')
    await user.sees('2 objects (7 B): deleted permanently')
    await checkPage(user.page, 'What the rules would delete now')
    await user.tabTo('Save', 'Enter')
    await user.page.keyboard.press('Escape')
    await user.untilClosed()
    expect([(await config()).lifecycle, (await keys()).length]).to.deep.equal([[known], 3])

    await user.tabTo('Edit lifecycle rule 1', 'Enter')
    await user.tabTo('Enabled', 'Space')
    await user.tabTo('Review', 'Enter')
    await user.sees('1 object (1 B): deleted permanently')
    await user.tabTo('I understand', 'Space')
    await user.tabTo('Save', 'Enter')
    await user.untilClosed()
    expect((await config()).lifecycle).to.deep.equal([{ ...known, enabled: true }])
    await until('the rule has deleted', async () => (await keys()).length < 3)
    expect(await keys()).to.deep.equal(['logs/b', 'other'])
  })

  it('edits CORS, the policy and the lock, with warnings, and notices another change', async () => {
    const save = async (danger?: string): Promise<void> => {
      await user.submit()
      await user.sees(danger ?? 'The change is valid')
      await checkPage(user.page, 'Bucket settings')
      if (danger !== undefined) await user.tabTo('I understand', 'Space')
      await user.tabTo('Save', 'Enter')
      await user.untilClosed()
    }
    const Statement = {
      Sid: 'Kept',
      Effect: 'Deny',
      Principal: '*',
      Action: 's3:DeleteObject',
      Resource: `arn:aws:s3:::${bucket}/*`,
    }
    await kit.store.buckets.configure(bucket, { policy: JSON.stringify({ Statement }) })
    await Promise.all([put('public/a'), put('private')])
    await openSettings()
    await user.tabTo('Add CORS rule', 'Enter')
    await user.field('Origins').fill('https://a.example\nhttps://b.example\n')
    await user.tabTo('PUT', 'Space')
    await save()
    const cors = {
      origins: ['https://a.example', 'https://b.example'],
      methods: ['GET', 'PUT'],
      headers: [],
      exposeHeaders: [],
    }
    expect((await config()).cors).to.deep.equal([cors])

    await user.press('Edit CORS rules as JSON')
    await kit.store.buckets.configure(bucket, { cors: [{ ...cors, origins: ['https://other.example'] }] })
    await user.submit()
    await user.sees('someone has changed this setting')
    await user.press('Cancel')
    await user.sees('GET, PUT from https://other.example')

    await user.tabTo('Give access', 'Enter')
    await user.field('Who').selectOption('everyone')
    await user.field('Prefix').fill('public/')
    await save('This policy is public')
    const statusOf = async (key: string) => (await kit.send({ as: 'anonymous', path: `/${bucket}/${key}` })).status
    await until('the policy applies', async () => (await statusOf('public/a')) === 200)
    expect([await statusOf('private'), JSON.parse((await config()).policy ?? '').Statement[0]]).to.deep.equal([
      403,
      Statement,
    ])

    await user.tabTo('Turn on object lock', 'Enter')
    await user.field('Default retention').selectOption('COMPLIANCE')
    await user.field('Period').fill('30')
    await save('not even an administrator')
    await user.sees('Object lock is on, COMPLIANCE for 30 days')
    await checkPage(user.page, 'Bucket settings')
  })
})
