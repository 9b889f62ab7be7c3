// The readers that need Node, loaded on demand. Browsers get web/ports/node-readers.ts instead.
export { csvRecords } from './csv-records.ts'
export { decompress } from './decompress.ts'
export { parquetRecords } from './parquet-records.ts'
export { xlsxRecords } from './xlsx-records.ts'
