/** The ways to choose what is uploaded: files, a folder, or whatever is dropped onto the page. */

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { type PickedFile, tooManyFiles, uploadsMax } from '../manage/upload-queue.ts'

type OnFiles = (files: Promise<readonly PickedFile[]>) => void

async function addEntry(entry: FileSystemEntry, folder: string, found: PickedFile[]): Promise<void> {
  const path = folder + entry.name
  if (entry.isFile) {
    const file = await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, reject))
    if (found.push({ path, file }) > uploadsMax) throw tooManyFiles()
    return
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  // Each call returns only some of the entries.
  for (;;) {
    const children = await new Promise<FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject))
    if (children.length === 0) return
    for (const child of children) await addEntry(child, `${path}/`, found)
  }
}

async function droppedFiles({ items }: DataTransfer): Promise<PickedFile[]> {
  // The items are readable only until the event's handler returns.
  const dropped = [...items].flatMap((item) => item.webkitGetAsEntry() ?? item.getAsFile() ?? [])
  const found: PickedFile[] = []
  for (const one of dropped) {
    if (one instanceof File) found.push({ path: one.name, file: one })
    else await addEntry(one, '', found)
  }
  if (found.length === 0) throw new Error('Nothing was added: an empty folder cannot be uploaded.')
  return found
}

/** True while files are dragged over the page. */
function useDrop(onFiles: OnFiles): boolean {
  const [isOver, setOver] = useState(false)
  useEffect(() => {
    const ended = new AbortController()
    const handle = (event: DragEvent): void => {
      if (event.dataTransfer?.types.includes('Files') !== true) return
      event.preventDefault()
      // Moving from one element to the next also leaves the first.
      setOver(event.type === 'dragover' || (event.type === 'dragleave' && event.relatedTarget !== null))
      if (event.type === 'drop') onFiles(droppedFiles(event.dataTransfer))
    }
    for (const type of ['dragover', 'dragleave', 'drop'] as const)
      addEventListener(type, handle, { signal: ended.signal })
    return () => ended.abort()
  }, [])
  return isOver
}

function Picker({ isFolder, onFiles }: { readonly isFolder: boolean; readonly onFiles: OnFiles }): VNode {
  const input = useRef<HTMLInputElement>(null)
  const chosen = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void => {
    const files = [...(currentTarget.files ?? [])].map((file) => ({ path: file.webkitRelativePath || file.name, file }))
    onFiles(Promise.resolve(files))
    // Otherwise choosing the same file again would not count as a change.
    currentTarget.value = ''
  }
  return (
    <>
      <input
        ref={input}
        type="file"
        hidden
        onChange={chosen}
        {...(isFolder ? { webkitdirectory: true } : { multiple: true })}
      />
      <button type="button" class={isFolder ? undefined : 'main'} onClick={() => input.current?.click()}>
        {isFolder ? 'Upload folder' : 'Upload files'}
      </button>
    </>
  )
}

/** `place` names the target. `onFiles` must do the same for as long as the component exists. */
export function Pickers({ place, onFiles }: { readonly place: string; readonly onFiles: OnFiles }): VNode {
  const isOver = useDrop(onFiles)
  return (
    <>
      <Picker isFolder onFiles={onFiles} />
      <Picker isFolder={false} onFiles={onFiles} />
      {isOver && <p class="drop">Drop files and folders to upload them to {place}</p>}
    </>
  )
}
