fn takes_plain(_: &sea_orm::DatabaseTransaction) {}

fn adopted(transaction: &hare_seaorm::Transaction) {
    takes_plain(transaction);
}

fn main() {}
