/**
 * Opens a file whose owner may never close it. Work on a hung disk is abandoned after its timeout, and so is an open that
 * ends late. Node.js 26 ends the process when it collects an open `FileHandle`, so this closes the file instead.
 */

import { type FileHandle, open } from 'node:fs/promises'

const abandoned = new FinalizationRegistry<FileHandle>((handle) => {
  handle.close().catch(() => undefined)
})

/** Like `open` of node:fs/promises. The caller gets a proxy, because the registry must keep the handle itself alive. */
export async function openWithFinalizer(...args: Parameters<typeof open>): Promise<FileHandle> {
  const handle = await open(...args)
  const proxy = new Proxy(handle, {
    get: (target, name) => {
      const value: unknown = Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
  abandoned.register(proxy, handle)
  return proxy
}
