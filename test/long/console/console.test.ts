/** The console in a real browser, on a `holdfast up` cluster. A node is killed, and the page shows the repair. */

import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { ClusterFile } from '../../../src/main/local/cluster-file.ts'
import { aBrowser, checkPage, type Opened, openBrowser } from '../../support/browser.ts'
import { portForUp, runCli, type Running, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const focused = 'document.activeElement.textContent.trim()'

requires(aBrowser).describe('real processes: the console in a browser', () => {
  let directory: string
  let up: Running
  let file: ClusterFile
  let opened: Opened
  let taken: Server

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-console-'))
    const port = portForUp()
    // With the console's default port in use, the cluster must still start and serve a console.
    taken = createServer().listen(port + 90, '127.0.0.1')
    up = spawnCli(['up', '--dir', directory, '--port', String(port)])
    const browser = openBrowser()
    await until('holdfast is ready', () => up.output().includes('holdfast is ready'))
    opened = await browser
    file = JSON.parse(await readFile(join(directory, 'cluster.json'), 'utf8')) as ClusterFile
    expect((await runCli(['mb', 'photos', '--dir', directory])).code).to.equal(0)
    const name = 'photos/<img src=x onerror=alert(1)>/a b'
    const source = join(directory, 'source')
    await writeFile(source, randomBytes(96 * 2 ** 20))
    expect((await runCli(['put', source, name, '--dir', directory, '--write', 'all'])).code).to.equal(0)
  })

  after(async () => {
    await opened?.browser.close()
    up?.child.kill('SIGINT')
    const ended = await up?.ended
    taken?.close()
    await rm(directory, { recursive: true, force: true })
    expect(ended?.code, ended?.stderr).to.equal(0)
  })

  it('lists volumes, and shows the client of each as plain text', async () => {
    const { page, trouble } = opened
    const store = await connect({ dir: directory })
    try {
      await store.volumes.create('vm1', { size: 2 ** 40 })
      await store.volumes.snapshot('vm1', 'monday')
      await store.volumes.open('vm1', { client: '<img src=x> on host7' })
      await page.goto(`${file.console}#/volumes`)
      await page.getByText('<img src=x> on host7').waitFor()
      await checkPage(page, 'Volumes')
      await page.getByLabel('Volume name', { exact: true }).fill('vm1@monday')
      await page.keyboard.press('Enter')
      await page.getByText('on host7').waitFor({ state: 'hidden' })
      await page.getByText('vm1@monday').waitFor()
      expect(trouble).to.deep.equal([])
    } finally {
      await store.close()
    }
  })

  it('shows a healthy cluster, then a killed node, the repair, and the incident', async () => {
    const { page, trouble } = opened
    expect(up.output()).to.include(`Watch it at ${file.console}`)
    await page.goto(file.console ?? '')
    await checkPage(page, 'Healthy')
    await page.getByText('Nothing has failed').waitFor()
    const [victim] = file.storage
    if (victim === undefined) throw new Error('there is no storage node')
    process.kill(victim.pid, 'SIGKILL')
    await page.locator('.node.bad').waitFor()
    expect(await page.locator('.node.bad').textContent()).to.include(victim.id)
    await page.locator('.bar .short').waitFor()
    await checkPage(page, /At risk|Degraded/)
    await page.locator('.bar .short').waitFor({ state: 'hidden' })
    await page.getByRole('link', { name: `node ${victim.id}` }).click()
    await checkPage(page, `: node ${victim.id}`)
    // T3: all replicas are restored and verified.
    await page.locator('.timeline li:nth-child(4).reached').waitFor()
    expect(trouble).to.deep.equal([])
  })

  it('works by keyboard, and shows object names as plain text', async () => {
    const { page, trouble } = opened
    // A fresh page load puts the keyboard focus at the top.
    await page.goto('about:blank')
    await page.goto(`${file.console}#/objects/photos`)
    await checkPage(page, 'Objects')
    await page.getByRole('link', { name: '<img' }).waitFor()
    await page.keyboard.press('Tab')
    expect(await page.evaluate(focused)).to.equal('Skip to the content')
    await page.keyboard.press('Enter')
    const tools = ['buckets', '', 'Search', 'Settings', 'Undo', 'Revert to a time', 'New folder']
    const uploads = ['Upload folder', 'Upload files']
    for (const name of [
      ...tools,
      ...uploads,
      '',
      'Name ↑',
      'Size',
      'Modified (UTC)',
      '',
      '<img src=x onerror=alert(1)>/',
    ]) {
      await page.keyboard.press('Tab')
      expect(await page.evaluate(focused)).to.equal(name)
    }
    await page.keyboard.press('Enter')
    await page.getByRole('link', { name: 'a b', exact: true }).click()
    await checkPage(page, '<img src=x onerror=alert(1)>/a b')
    expect(await page.evaluate(focused)).to.equal('<img src=x onerror=alert(1)>/a b')
    await page.locator('.chunk:first-child').waitFor()
    expect(await page.locator('.chunk').count()).to.be.greaterThan(10)
    expect(await page.locator('main img').count()).to.equal(0)
    await page.goto(`${file.console}#/drills`)
    await checkPage(page, 'Drills')
    await page.getByRole('button', { name: 'Start: Kill a storage node' }).waitFor()
    expect(trouble).to.deep.equal([])
  })
})
