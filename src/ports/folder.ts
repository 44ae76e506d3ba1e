/** A folder of large files that are written and read in order. Calls reject with IO or NO_SPACE, and may hang. */
export interface Folder {
  /** Empty if the folder is missing. Only the files that `isWanted` accepts are measured and listed. */
  list(isWanted?: (name: string) => boolean): Promise<FolderEntry[]>
  open(name: string): Promise<FileReader>
  /** Creates or empties a file, and creates the folder if its parent exists. The name is durable when it resolves. */
  create(name: string): Promise<FileWriter>
  /** Replaces `to` atomically. Durable when it resolves. */
  rename(from: string, to: string): Promise<void>
  /** A missing file is no error. */
  remove(name: string): Promise<void>
}

export interface FolderEntry {
  readonly name: string
  readonly bytes: number
}

export interface FileReader {
  /** The next bytes. Empty at the end. */
  read(lengthMax: number): Promise<Uint8Array>
  close(): Promise<void>
}

export interface FileWriter {
  /** The bytes survive the end of the process. Before `sync`, a power failure may lose or damage any of them. */
  append(bytes: Uint8Array): Promise<void>
  /** Rejects if the file no longer has its name, because no reader would find the bytes. */
  sync(): Promise<void>
  close(): Promise<void>
}
