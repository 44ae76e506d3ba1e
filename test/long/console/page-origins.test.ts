/** Pages of other origins use a default server in a real browser. */

import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect } from 'chai'
import { aBrowser, type Opened, openBrowser } from '../../support/browser.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

const image = '<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>'
const policy = JSON.stringify({
  Statement: { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::photos/*' },
})

async function servePage(): Promise<Server> {
  const server = createServer((_request, response) => response.setHeader('content-type', 'text/html').end('<p>page'))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}

const originOf = (server: Server): string => `http://127.0.0.1:${(server.address() as AddressInfo).port}`

requires(aBrowser).describe('real processes: a page shows an image and then fetches it', () => {
  const machine = testMachines()
  let pages: [Server, Server] | undefined
  let opened: Opened | undefined

  after(async () => {
    await opened?.browser.close()
    for (const page of pages ?? []) page.close().closeAllConnections()
  })

  it('works at the origin of MINIO_API_CORS_ALLOW_ORIGIN, and at no other', async () => {
    pages = [await servePage(), await servePage()]
    const one = machine('one')
    // A browser caches nothing from a server whose certificate it does not trust.
    await one.start(['--init', '--s3-tls', 'off'], {
      MINIO_ROOT_USER: 'minioadmin',
      MINIO_ROOT_PASSWORD: 'a password of some length',
      MINIO_API_CORS_ALLOW_ORIGIN: originOf(pages[0]),
    })
    await one.withStore(async (store) => {
      await store.buckets.create('photos', { config: { policy } })
      await store.put('photos', 'cat', image, {
        contentType: 'image/svg+xml',
        headers: { 'cache-control': 'max-age=3600' },
      })
    })
    opened = await openBrowser()
    const { page } = opened
    const showAndFetch = async (server: Server): Promise<unknown> => {
      await page.goto(originOf(server))
      return page.evaluate(`(async () => {
        const shown = Object.assign(new Image(), { src: 'http://${one.host}:${one.port + 80}/photos/cat' })
        await shown.decode()
        return [shown.width, await fetch(shown.src).then((answer) => answer.text(), () => 'blocked')]
      })()`)
    }
    expect(await showAndFetch(pages[0])).to.eql([7, image])
    expect(await showAndFetch(pages[1])).to.eql([7, 'blocked'])
  }).timeout(120_000)
})
