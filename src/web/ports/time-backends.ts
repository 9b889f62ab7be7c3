/** A page does not time its backends: each has a library of its own, which it would have to download for the trial. */
export const fasterFirst = async <Order>(order: Order): Promise<Order> => order
