// The migrations of the current folder, and one in Go, which goose can only run from a program of the application.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
)

func backfill(ctx context.Context, tx *sql.Tx) error {
	rows, err := tx.QueryContext(ctx, "select id, title from tickets where title like 'old%' order by id")
	if err != nil {
		return err
	}
	var ids []int64
	var titles []string
	for rows.Next() {
		var id int64
		var title string
		if err := rows.Scan(&id, &title); err != nil {
			return err
		}
		ids, titles = append(ids, id), append(titles, title)
	}
	for at, id := range ids {
		if _, err := tx.ExecContext(ctx, "update tickets set size = $1 where id = $2", len(titles[at]), id); err != nil {
			return err
		}
	}
	return rows.Err()
}

func main() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	_, noColumn := os.Stat("2_column.sql")
	if _, noSQL := os.Stat("3_backfill.sql"); noColumn == nil && noSQL != nil {
		goose.AddNamedMigrationContext("3_backfill.go", backfill, nil)
	}
	if err := goose.Up(db, "."); err != nil {
		log.Fatal(err)
	}
}
