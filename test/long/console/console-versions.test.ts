/** Versions, links and bucket settings in a real browser. */

import { readFile } from 'node:fs/promises'
import { expect } from 'chai'
import { serveConsole } from '../../../src/main/commands/console.ts'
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
})
