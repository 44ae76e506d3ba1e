/** The query parameters with which S3 selects another operation on the same path, whether Holdfast has it or not. */

export const subresources: ReadonlySet<string> = new Set(
  `abac accelerate acl analytics annotation attributes cors default-storage-class delete encryption
  intelligent-tiering inventory legal-hold lifecycle location logging metadataAnnotationTable metadataConfiguration
  metadataInventoryTable metadataJournalTable metadataTable metrics notification object-lock ownershipControls
  policy policyStatus publicAccessBlock renameObject replication requestPayment restore retention select session
  tagging torrent uploadId uploads versioning versions website`.split(/\s+/),
)
