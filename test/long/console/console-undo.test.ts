/** Undo, its period and webhooks in a real browser, on buckets without versioning. */

import { expect } from 'chai'
import { serveConsole } from '../../../src/main/commands/console.ts'
import { contents, mark, weekMs } from '../../sdk/rewind/kit.ts'
import { aBrowser, checkPage } from '../../support/browser.ts'
import { ConsoleUser } from '../../support/console-user.ts'
import { freePort } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { useGateway } from '../../support/s3/gateway.ts'

const hostile = '<img src=x onerror=alert(1)>'

requires(aBrowser).describe('long: undo in the console', () => {
  const kit = useGateway()
  const user = new ConsoleUser()
  let server: Awaited<ReturnType<typeof serveConsole>>
  let bucket: string

  before(async () => {
    server = await serveConsole(kit.store, { host: '127.0.0.1', ports: [0] })
    await user.open()
  })
  beforeEach(async () => {
    bucket = await kit.bucket()
    await kit.store.admin.undo.set({ bucket, periodMs: weekMs })
  })
  afterEach(async () => expect(await user.page.locator('main img').count()).to.equal(0))
  after(async () => {
    await user.opened?.browser.close()
    await server?.close()
  })

  const put = (text: string, ...keys: string[]) => Promise.all(keys.map((key) => kit.store.put(bucket, key, text)))
  const remove = (...keys: string[]) =>
    kit.store.remove(
      bucket,
      keys.map((key) => ({ key })),
    )
  const deleted = () => user.page.locator('table[aria-label="Deleted objects"] a').allTextContents()
  const choose = (name: RegExp) => user.page.getByRole('radio', { name }).click()

  async function showDeleted(): Promise<void> {
    await user.visit(`${server.url}#/objects/${bucket}`)
    await user.field('Show deleted').click()
    await user.sees('Deleted and overwritten')
  }

  it('restores a file with one click, and stays on its page of a long list', async () => {
    const keys = Array.from({ length: 210 }, (_, at) => `${1000 + at}`)
    await put('good', ...keys, hostile)
    await remove(...keys, hostile)
    await showDeleted()
    await user.press('Later names')
    await user.page.getByRole('button', { name: `Restore ${hostile}` }).waitFor()
    await checkPage(user.page, 'Deleted and overwritten')
    await user.press(`Restore ${hostile}`)
    await user.sees(`Restored ${hostile}.`)
    await user.page.getByRole('button', { name: `Restore ${hostile}` }).waitFor({ state: 'hidden' })
    expect(await contents(kit.store, bucket)).to.deep.equal({ [hostile]: 'good' })
    expect((await deleted()).at(-1)).to.equal('1209')
  })

  it('restores the newest burst of a folder, then all that is deleted, and names what it leaves out', async () => {
    const [old, a, raced] = [`${hostile}/old`, `${hostile}/a`, `${hostile}/raced`]
    await put('good', old)
    await remove(old)
    // Changes within a second are one burst, so time itself must pass.
    await new Promise((resolve) => setTimeout(resolve, 1200))
    await put('good', a, raced)
    await remove(a, raced)
    await showDeleted()
    await user.press(`Restore ${hostile}/`)
    await user.sees('Plan: 2 objects to restore')
    await checkPage(user.page, `Restore ${hostile}/`)
    await put('newer', raced)
    await user.submit()
    await user.sees('Incomplete: 1 object restored')
    await user.sees('it has newer content, which stays')
    await user.sees('What was deleted at other times stays deleted')
    await checkPage(user.page, `Restore ${hostile}/`)
    await user.press('Close')
    expect(await contents(kit.store, bucket)).to.deep.equal({ [a]: 'good', [raced]: 'newer' })

    await user.press(`Restore ${hostile}/`)
    await choose(/Everything that is deleted/)
    await user.sees('Plan: 1 object to restore')
    await user.submit()
    await user.sees('Finished: 1 object restored')
    expect(await contents(kit.store, bucket)).to.deep.equal({ [old]: 'good', [a]: 'good', [raced]: 'newer' })
  })

  it('undoes the overwrites of the open folder, and of one object', async () => {
    await put('good', 'd/a', 'd/b', 'e')
    await put('bad', 'd/a', 'd/b', 'e')
    await user.visit(`${server.url}#/objects/${bucket}/d%2F`)
    await user.press('Undo changes to d/')
    await user.sees('2 overwritten in d/')
    await user.submit()
    await user.sees('Finished: 2 objects restored')
    expect(await contents(kit.store, bucket)).to.deep.equal({ 'd/a': 'good', 'd/b': 'good', e: 'bad' })
    await user.visit(`${server.url}#/object/${bucket}/e`)
    await user.press('Undo changes to e')
    await user.sees('Plan: 1 object to restore')
    await user.submit()
    await user.sees('Finished: 1 object restored')
    expect(await contents(kit.store, bucket)).to.include({ e: 'good' })
  })

  it('restores a removed bucket without a time, under another name if its own is taken', async () => {
    await put('good', 'a', 'd/b')
    await remove('a', 'd/b')
    await kit.store.buckets.delete(bucket)
    await kit.store.buckets.create(bucket)
    await user.visit(`${server.url}#/objects`)
    await user.press(`Restore ${bucket}`)
    await user.sees('under another name with “New bucket”')
    await user.field('New bucket').fill('restored')
    await user.sees('Plan: 2 objects to restore')
    await checkPage(user.page, `Restore ${bucket}`)
    await user.submit()
    await user.sees('Finished: 2 objects restored')
    await user.press('Close')
    await user.page.getByRole('link', { name: 'restored', exact: true }).waitFor()
    await checkPage(user.page, 'Removed buckets')
    expect(await contents(kit.store, 'restored')).to.deep.equal({ a: 'good', 'd/b': 'good' })
  })

  it('names what a plan by time leaves out', async () => {
    const at = new Date(await mark(kit.store, bucket)).toISOString()
    await put('good', hostile)
    await remove(hostile)
    await user.visit(`${server.url}#/objects/${bucket}`)
    await user.press(`Revert to a time: ${bucket}`)
    await user.field('Time').fill(at)
    await user.submit()
    await user.sees(`${hostile} left out: written and deleted since, so use Undo`)
  })

  it('says before a delete whether undo keeps it, and turns undo off only after a count', async () => {
    await put('good', 'a', 'b')
    await user.visit(`${server.url}#/objects/${bucket}`)
    await user.press('Delete a')
    await user.sees('Undo can restore the data for 7d')
    await user.submit()
    await user.untilClosed()
    await user.follow('Settings')
    await user.press('Change the undo period')
    await user.field('Period').fill('off')
    await user.submit()
    await user.sees('permanently gives up 1 version (4 B)')
    expect((await kit.store.admin.undo.get(bucket)).buckets[0]).to.include({ periodMs: weekMs })
    await user.press('Give them up')
    await user.sees('Undo is off')
    await user.follow(bucket)
    await user.press('Delete b')
    await user.sees('deleted permanently: undo is off')
  })

  it('adds and removes a webhook', async () => {
    await user.visit(`${server.url}#/objects/${bucket}///settings`)
    await user.press('Add a webhook')
    await user.field('Name').fill('thumbs')
    await user.field('URL').fill(`http://127.0.0.1:${await freePort()}/events`)
    await user.field('Names end with').fill(hostile)
    await checkPage(user.page, 'Add a webhook')
    await user.submit()
    await user.sees(/^[0-9a-f]{64}$/)
    await user.press('Close')
    await user.sees(`of *${hostile}`)
    await user.sees('not running yet')
    await checkPage(user.page, 'Webhooks')
    await user.press('Remove webhook thumbs')
    await user.submit()
    await user.sees('None. A webhook')
    expect((await kit.store.admin.jobs.list()).jobs).to.deep.equal([])
  })
})
