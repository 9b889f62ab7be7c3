export { type RowOrder, StoredRows } from '../../compute/weights/row-order.ts'
