/** Versions, links and bucket settings in a real browser. */

import { readFile } from 'node:fs/promises'
import { expect } from 'chai'
import { serveConsole } from '../../../src/main/commands/console.ts'
import { contents, mark, weekMs } from '../../sdk/rewind/kit.ts'
import { aBrowser, checkPage, openBrowser } from '../../support/browser.ts'
import { requires } from '../../support/requires.ts'
import { useGateway } from '../../support/s3/gateway.ts'

requires(aBrowser).describe('long: versions in the console', () => {
  const kit = useGateway()

  it('turns on versioning, and restores, downloads and shares a deleted object', async () => {
    const bucket = await kit.bucket()
    const gateway = () => ({ endpoint: kit.endpoint, credentials: kit.keys.main })
    const server = await serveConsole(kit.store, { host: '127.0.0.1', ports: [0], gateway })
    const { browser, page } = await openBrowser()
    const press = (name: string) => page.getByRole('button', { name, exact: true }).click()
    const follow = (name: string) => page.getByRole('link', { name, exact: true }).click()
    const confirm = () => page.locator('dialog button[type=submit]').click()
    try {
      await page.goto(server.url)
      await follow('Objects')
      await follow(bucket)
      await follow('Settings')
      await press('Turn on versioning')
      await confirm()
      await page.getByRole('button', { name: 'Suspend versioning' }).waitFor()
      await checkPage(page, 'Bucket settings')

      const { versionId } = await kit.store.put(bucket, 'a', 'one')
      await kit.store.delete(bucket, 'a')
      await follow(bucket)
      await page.getByRole('searchbox').fill('a')
      await press('Search')
      await follow('look for its versions')
      const [download] = await Promise.all([page.waitForEvent('download'), follow(`Download version ${versionId}`)])
      expect(await readFile(await download.path(), 'utf8')).to.equal('one')
      await press(`Restore version ${versionId}`)
      await confirm()
      await page.getByRole('button', { name: 'Share a' }).waitFor()
      await checkPage(page, 'Versions')

      await press('Share a')
      await confirm()
      const url = await page.getByRole('textbox', { name: 'Link' }).getAttribute('value')
      expect(await (await fetch(url ?? '')).text()).to.equal('one')
    } finally {
      await browser.close()
      await server.close()
    }
  })

  it('shows a deleted folder, reverts after a plan, and makes a folder', async () => {
    const [bucket, { store }] = [await kit.bucket(), kit]
    await store.buckets.configure(bucket, { versioning: 'Enabled' })
    for (const key of ['gone/<b>a', 'kept/b', 'raced']) await store.put(bucket, key, 'good')
    const { startedMs } = await store.rewind.begin(bucket, { at: 0 })
    for (const key of ['gone/<b>a', 'raced']) await store.delete(bucket, key)
    const server = await serveConsole(store, { host: '127.0.0.1', ports: [0] })
    const { browser, page } = await openBrowser()
    const press = (name: string) => page.getByRole('button', { name, exact: true }).click()
    const link = (name: string) => page.getByRole('link', { name, exact: true })
    const keys = async () => (await store.listPage(bucket)).entries.map(({ key }) => key)
    try {
      await page.goto(server.url)
      await link('Objects').click()
      await link(bucket).click()
      await page.getByRole('checkbox', { name: 'Show deleted' }).click()
      await link('gone/').waitFor()
      const deleted = page.locator('table[aria-label="Deleted objects"] a')
      expect(await deleted.allTextContents()).to.deep.equal(['gone/', 'raced'])
      await checkPage(page, 'Deleted')

      await press(`Revert to a time: ${bucket}`)
      await page.getByLabel('Time', { exact: true }).fill('some day')
      await press('Show plan')
      await page.getByText('is not valid').waitFor()
      await page.getByLabel('Time', { exact: true }).fill(new Date(startedMs).toISOString())
      await press('Show plan')
      await page.getByText('Plan: 2 objects to restore').waitFor()
      await page.getByText('gone/<b>a').waitFor()
      await checkPage(page, 'Revert to a time')
      expect(await keys()).to.deep.equal(['kept/b'])
      await store.put(bucket, 'raced', 'written after the plan')
      await press('Revert')
      await page.getByText('Incomplete: 1 object restored (4 B), 1 unchanged, 1 changed meanwhile').waitFor()
      await press('Close')

      await press('New folder')
      await page.getByLabel('Name', { exact: true }).fill('..')
      await press('Create')
      await page.getByText('choose another').waitFor()
      await page.getByLabel('Name', { exact: true }).fill('new')
      await press('Create')
      await link('new/').waitFor()
      expect(await keys()).to.deep.equal(['gone/<b>a', 'kept/b', 'new/', 'raced'])
    } finally {
      await browser.close()
      await server.close()
    }
  })

  it('reverts an emptied bucket without versioning, and a removed one', async () => {
    const [bucket, { store }] = [await kit.bucket(), kit]
    await store.admin.undo.set({ bucket, periodMs: weekMs })
    await store.put(bucket, 'a', 'good')
    const at = new Date(await mark(store, bucket)).toISOString()
    await store.delete(bucket, 'a')
    const server = await serveConsole(store, { host: '127.0.0.1', ports: [0] })
    const { browser, page } = await openBrowser()
    const press = (name: string) => page.getByRole('button', { name, exact: true }).click()
    const link = (name: string) => page.getByRole('link', { name, exact: true })
    const fill = (label: string, text: string) => page.getByLabel(label, { exact: true }).fill(text)
    const apply = async (): Promise<void> => {
      await press('Show plan')
      await page.getByText('Plan: 1 object to restore').waitFor()
      await press('Revert')
      await page.getByText('Finished: 1 object restored').waitFor()
      await press('Close')
    }
    try {
      await page.goto(server.url)
      await link('Objects').click()
      await link(bucket).click()
      await press(`Revert to a time: ${bucket}`)
      await fill('Time', at)
      await apply()
      expect(await contents(store, bucket)).to.deep.equal({ a: 'good' })

      await store.delete(bucket, 'a')
      await store.buckets.delete(bucket)
      await store.buckets.create(bucket)
      await link('Objects').click()
      await page.getByRole('heading', { name: 'Removed buckets' }).waitFor()
      await press(`Revert to a time: ${bucket}`)
      await fill('Time', at)
      await press('Show plan')
      await page.getByText('under another name with “New bucket”').waitFor()
      await fill('New bucket', 'brought-back')
      await apply()
      await link('brought-back').waitFor()
      await checkPage(page, 'Removed buckets')
      expect(await contents(store, 'brought-back')).to.deep.equal({ a: 'good' })
    } finally {
      await browser.close()
      await server.close()
    }
  })
})
